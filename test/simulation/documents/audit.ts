/** Reads the copies of devices that have had time to meet, and says what is wrong with them. */
import { isDeepStrictEqual } from 'node:util';
import * as Y from 'yjs';
import type { MeshDocuments } from '../../../src/protocols/documents/mesh-documents.ts';
import { type Edit, type History, hub } from './history.ts';
import { cleanFrom, type Device, keeps, type World } from './world.ts';

export const listOf = (doc: Y.Doc): Y.Array<string> => doc.getArray('markers');

interface Copy {
  readonly device: Device;
  readonly name: string;
  readonly markers: readonly string[];
  readonly update: Uint8Array;
}

/** Whether a copy has all insertions and removals of another. */
function includes(copy: Copy, other: Copy): boolean {
  const merged = new Y.Doc();
  for (const { update } of [copy, other]) Y.applyUpdate(merged, update);
  return isDeepStrictEqual(listOf(merged).toArray(), copy.markers);
}

/** Health counts these, and quotes the first. */
function problemsOf({ mesh }: Device): string {
  const { content, closed } = (mesh.documents as MeshDocuments).problems();
  return [...content, ...closed].join(' ');
}

const isOpenAt = ({ handles }: Device, name: string): boolean =>
  [...handles].some(({ doc }) => doc.name === name && !doc.isDestroyed);

/** Returns the copies that should be level. Since `open` fetches, it first cuts each device off. */
async function copiesOf(world: World, devices: readonly Device[], names: readonly string[]): Promise<Copy[]> {
  for (const device of devices) world.cutOff([device]);
  async function read(device: Device, name: string): Promise<Copy[]> {
    const { documents } = device.mesh;
    const isHeld = (await documents.list()).some((one) => one.name === name && one.here !== undefined);
    // A closed copy that is not kept gets the edits of others when they close the document.
    const mayLag = !isOpenAt(device, name) && devices.some((other) => isOpenAt(other, name));
    if (!keeps(device, name) && (!isHeld || mayLag)) return [];
    const doc = await documents.open(name, { waitMs: 0 });
    const copy = { device, name, markers: listOf(doc).toArray(), update: Y.encodeStateAsUpdate(doc) };
    await doc.close();
    return [copy];
  }
  return (await Promise.all(devices.flatMap((device) => names.map((name) => read(device, name))))).flat();
}

/** `devices` are those of one realm or of the crew, without the validators and the hub, or all. */
export async function audit(
  world: World,
  history: History,
  devices: readonly Device[],
  names: readonly string[],
): Promise<string[]> {
  const isAll = devices.length === world.devices.length;
  const health = new Map(devices.map((device) => [device, problemsOf(device)]));
  const copies = await copiesOf(world, devices, names);
  const realms = devices.map(({ realm }) => realm);
  const crosses = (name: string, from: string, to: string): boolean => history.reach(name, [from], realms).has(to);

  function faultsOf(copy: Copy): string[] {
    const { device, name, markers } = copy;
    const { realm } = device;
    const others = copies.filter((other) => other.name === name);
    const lacked = others.filter((other) => crosses(name, other.device.realm, realm) && !includes(copy, other));
    const isDue = (edit: Edit): boolean =>
      (isAll || realm !== hub) && realms.includes(edit.realm) && crosses(name, edit.realm, realm);
    const isRefused = isAll && others.some((other) => other.device.realm === hub && !includes(other, copy));
    const isNamed = health.get(device)?.includes(`'${name}'`) === true;
    const isOfCrew = history.mayInCrew(realm, 'read', name) && !history.may(realm, 'read', name);
    const isLevel = isAll && (isOfCrew ? history.mayInCrew(realm, 'write', name) : history.may(realm, 'write', name));
    const writers = others.filter((other) => history.mayInCrew(other.device.realm, 'write', name));
    const isWithheld = isAll && isOfCrew && writers.some((writer) => !includes(writer, copy));
    return [
      ...history.faultsOf(name, markers, realm, cleanFrom(device, name)),
      ...history.lossesOf(name, markers, realm, isDue),
      ...lacked.map((other) => `lacks edits of ${other.device.name}: [${markers}] and [${other.markers}]`),
      ...(((isRefused && history.may(realm, 'read', name)) || isWithheld) && !isLevel && !isNamed
        ? ['has refused edits, and health does not name them']
        : []),
      ...(isLevel && isNamed ? [`is named by health: ${health.get(device)}`] : []),
    ].map((fault) => `'${name}' at ${device.name} ${fault}`);
  }
  return copies.flatMap(faultsOf);
}
