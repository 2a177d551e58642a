/** Documents with one text, for the tests of closed documents. */
import type { Logger, Mesh, SharedDocument } from '../../../src/index.ts';
import type { SimulatedMesh } from '../../../src/testing.ts';

export function recorder() {
  const [errors, warnings]: [string[], string[]] = [[], []];
  const ignore = (): void => undefined;
  const logger: Logger = {
    debug: ignore,
    info: ignore,
    warn: (text) => void warnings.push(text),
    error: (text, data) => void (`${text} ${data?.['part']}`.includes('ocument') && errors.push(text)),
  };
  return { errors, warnings, logger };
}

export const textOf = (doc: SharedDocument): string => doc.getText().toString();
export const type = (doc: SharedDocument, text: string): void => doc.getText().insert(doc.getText().length, text);

export async function write(mesh: Mesh, name: string, text: string): Promise<void> {
  await using doc = await mesh.documents.open(name);
  type(doc, text);
}

export async function read(mesh: Mesh, name: string): Promise<string> {
  await using doc = await mesh.documents.open(name);
  return textOf(doc);
}

/** Reads what a node has by itself, since `open` would fetch the rest. It ends all partitions. */
export async function readAlone(sim: SimulatedMesh, mesh: Mesh, ...names: string[]): Promise<string[]> {
  sim.partition([mesh]);
  const texts = [];
  for (const name of names) {
    await using doc = await mesh.documents.open(name, { waitMs: 0 });
    texts.push(textOf(doc));
  }
  sim.heal();
  return texts;
}

export const heldBy = async (mesh: Mesh): Promise<string[]> =>
  (await mesh.documents.list()).flatMap(({ name, here }) => (here === undefined ? [] : [name]));

export const bytesOf = (mesh: Mesh): number => mesh.status().traffic.bytesSent + mesh.status().traffic.bytesReceived;

export const problemOf = (mesh: Mesh): string | undefined =>
  mesh.health().findings.find(({ check }) => check === 'documents')?.advice;
