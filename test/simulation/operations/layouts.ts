/** The ways in which docs/operations/deploy.md lets hosts find each other. */
import type { Machine } from './machine/world.ts';

interface Host {
  readonly name: string;
  readonly machine: Machine;
  /** Undefined for a host of the root. */
  readonly belongs: object | undefined;
}

export const port = 4700;
export const linkPort = 4710;

export interface Layout {
  /** Returns the bootstrap list of `host`. */
  list(hosts: readonly Host[], host: Host): string[];
  /** The list has names, so it stays true when addresses change. */
  readonly hasNames?: true;
  /** The first host has a part of its own, so the operator neither reorders the list nor removes that host. */
  readonly needsFirst?: true;
  /** The first host has no list. With an empty disk it would found a mesh, as it is told to. */
  readonly firstFounds?: true;
  /** Each host is a container that others reach through a forwarded port, which it announces. */
  readonly isForwarded?: true;
}

const byAddress = ({ machine }: Host): string => `/ip4/${machine.ip}/tcp/${port}`;
const byName = ({ name }: Host): string => `/dns4/${name}.quorate/tcp/${port}`;

export const layouts = {
  addresses: { list: (hosts) => hosts.map(byAddress) },
  names: { list: (hosts) => hosts.map(byName), hasNames: true },
  announce: { list: (hosts) => hosts.map(byAddress), isForwarded: true },
  /** deploy/kubernetes.yaml: the first three pods. Further ones are in no list. */
  kubernetes: { list: (hosts) => hosts.slice(0, 3).map(byName), hasNames: true },
  /** The first three hosts that have no home. */
  root: {
    list: (hosts) =>
      hosts
        .filter(({ belongs }) => !belongs)
        .slice(0, 3)
        .map(byName),
    hasNames: true,
  },
  /** The first pod, and a headless service, whose name resolves to all pods. */
  service: { list: ([first]) => [byName(first!), `/dns4/quorate/tcp/${port}`], hasNames: true, needsFirst: true },
  star: { list: ([first], host) => (host === first ? [] : [byAddress(first!)]), needsFirst: true, firstFounds: true },
} satisfies Record<string, Layout>;
