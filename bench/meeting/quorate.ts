/** A node that keeps all documents: a member of a mesh of two, a hub or its site. It runs a build of the package. */
import { readFileSync, writeFileSync } from 'node:fs';
import type * as Quorate from '../../src/index.ts';
import { perSecond } from '../harness.ts';
import { fieldsOf, obey, type Place } from './side.ts';

const { createMesh }: typeof Quorate = await import(process.env['MEETING_PACKAGE'] as string);

const isLinked = process.env['MEETING_SYSTEM'] === 'site';
const prefix = 'surveys/';
const nameOf = (number: number): string => `${prefix}${number}`;
const local = (port: number): string[] => [`127.0.0.1:${port}`];
const invitationFile = ({ dataDir }: Place): string => `${dataDir}.invitation`;

let mesh: Quorate.Mesh;
let kept: Quorate.KeptDocuments | undefined;

function optionsOf(place: Place): Quorate.MeshOptions {
  const { isFirst, port, ownProxy, otherProxy } = place;
  const addresses = { listen: local(port), announce: local(ownProxy) };
  if (!isLinked) return { mode: 'cluster', ...addresses, bootstrap: isFirst ? [] : local(otherProxy) };
  if (isFirst) return { mode: 'cluster', coordination: { validators: ['self'] }, acceptLinks: addresses };
  return { link: readFileSync(invitationFile(place), 'utf8') };
}

async function change(number: number, fields: Record<string, unknown>): Promise<void> {
  await using doc = await mesh.documents.open(nameOf(number), { waitMs: 0, durable: kept === undefined });
  doc.transact(() => {
    for (const [key, value] of Object.entries(fields)) doc.getMap('fields').set(key, value);
  });
}

obey({
  async start(place) {
    const { dataDir, isFirst } = place;
    mesh = await createMesh({ mesh: 'meeting', discover: false, logLevel: 'error', dataDir, ...optionsOf(place) });
    // The validators of a hub have the documents of its sites.
    if (!(isLinked && isFirst)) kept = mesh.documents.keep({ prefix });
  },
  async create(count) {
    await perSecond(0, count, 64, (number) => change(number, fieldsOf(number)));
    if (!isLinked) return '';
    // The default rate would only slow down the first transfer, which is not measured.
    const limits = { requestsPerSecond: 10_000 };
    return mesh.links.invite('site', { grant: { documents: [{ prefix, can: ['read', 'write'] }], limits } });
  },
  introduce: async (place, invitation) => writeFileSync(invitationFile(place), invitation),
  merge: async () => kept?.synced({ timeoutMs: 1_800_000 }),
  async edit(numbers, key) {
    for (const number of numbers) await change(number, { [key]: 'done' });
  },
  keysOf: (numbers) =>
    Promise.all(
      numbers.map(async (number) => {
        await using doc = await mesh.documents.open(nameOf(number), { waitMs: 0, durable: kept === undefined });
        return [...doc.getMap('fields').keys()];
      }),
    ),
  count: async () => (await mesh.documents.list()).filter(({ here }) => here !== undefined).length,
  stop: () => mesh.stop(),
});
