/** What a hub and a site do in `links.test.ts` and `older/links.test.ts`. The steps that both releases run use only the API of the earlier one. */
import { createHash, hash } from 'node:crypto';
import type * as Quorate from '../../src/index.ts';

interface Node {
  readonly mesh: Quorate.Mesh;
  readonly quorate: typeof Quorate;
}

/** Returns bytes that take several chunks, and differ for each label. */
const fileOf = (label: string): Uint8Array =>
  new Uint8Array(createHash('shake256', { outputLength: 600_000 }).update(label).digest());
const isFileOf = (label: string, file: Uint8Array | undefined): boolean =>
  file !== undefined && hash('sha256', file) === hash('sha256', fileOf(label));

type Side = 'hub' | 'site';
const kinds = { hub: 'depot', site: 'kiosk' } as const;
const otherOf = (side: Side): Side => (side === 'hub' ? 'site' : 'hub');

interface Parcel {
  readonly label: string;
  readonly file?: Uint8Array;
}

interface Desk {
  receive(parcel: Parcel): void;
  fetch(label: string): Uint8Array;
}

const deskOf = ({ quorate }: Node, side: Side) =>
  quorate.defineAgent({
    name: kinds[side],
    ...(side === 'site' && { home: 'byKey' as const }),
    state: { received: [] as string[] },
    actions: {
      post({ send }, label: string) {
        const other = send<Desk>(kinds[otherOf(side)], 'north');
        other.receive({ label: `${label} file`, file: fileOf(`${label} file`) });
        other.receive({ label: `${label} note` });
      },
      receive({ state }, { label, file }: Parcel) {
        state.received.push(file === undefined || isFileOf(label, file) ? label : `${label}, damaged`);
      },
      fetch: (_, label: string) => fileOf(label),
      order: async ({ flow }, label: string) =>
        isFileOf(label, await flow.call<Desk>(kinds[otherOf(side)], 'north').fetch(label)),
    },
    queries: { received: ({ state }) => state.received },
    answers: { count: ({ state }) => state.received.length },
  });

const sideOf = ({ mesh }: Node): Side => (mesh.status().mode === 'hybrid' ? 'site' : 'hub');
const deskAt = (node: Node, side = sideOf(node)) => node.mesh.agents.get(deskOf(node, side), 'north');

const grant = {
  agents: [{ name: 'depot/north', methods: ['receive', 'fetch'], can: ['call'] }],
  maps: [{ name: 'files', can: ['read'] }],
} as const;

export const linkSteps = {
  hostDesk: async (node: Node) => void node.mesh.agents.host(deskOf(node, sideOf(node))),
  inviteNorth: ({ mesh }: Node) => mesh.links.invite('north', { grant }),
  async nameGrant({ mesh }: Node) {
    await mesh.links.grants.set('kiosks', { ...grant, agents: [{ ...grant.agents[0], name: 'depot/{site}' }] });
    await mesh.links.setGrant('north', 'kiosks');
  },
  linkStatus: async ({ mesh }: Node) => (await mesh.links.list())[0],
  findingsOf: async ({ mesh }: Node, check: string) => mesh.health().findings.filter((one) => one.check === check),
  planPause: ({ mesh }: Node) => mesh.agents.select('site=true').pause({ dryRun: true }),
  postParcels: (node: Node, label: string) => deskAt(node).post(label),
  receivedParcels: (node: Node) => deskAt(node).received(),
  orderFile: (node: Node, label: string) => deskAt(node).order(label),
  fetchFile: async (node: Node, label: string) =>
    isFileOf(label, await deskAt(node, otherOf(sideOf(node))).fetch(label)),
  publishFile: ({ mesh }: Node, label: string) => mesh.coordination.map('files').set(label, fileOf(label)),
  hasFile: async ({ mesh }: Node, label: string) =>
    isFileOf(label, (await mesh.coordination.map<Uint8Array>('files').get(label))?.value),
  async askKiosk({ mesh }: Node, label: string) {
    const audit = mesh.workflows.define(label, (flow) =>
      flow.ask('count', { participants: ['kiosk/north'], deadlineMs: 600_000 }),
    );
    return (await (await audit.start()).result()).answers;
  },
};
