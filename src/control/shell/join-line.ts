/** Builds the command that joins the mesh from another terminal. It invokes the program as this process was invoked. */
import { basename } from 'node:path';
import { directOnes } from '../../base/identity/relayed-address.ts';

/** Returns the command that starts this program on this machine. */
export function invocation(script: string | undefined = process.argv[1], env: NodeJS.ProcessEnv = process.env): string {
  if (script !== undefined && basename(script) === 'main.ts') return 'npm run -s quorate --'; // In a clone.
  // Without `--no`, npx would download a package of that name in a folder that does not have it.
  return env['npm_command'] === 'exec' ? 'npx --no -- quorate' : 'quorate';
}

/** The mesh, zone and mode of a node. */
export interface MeshFacts {
  readonly mesh: string;
  readonly zone?: string | undefined;
  readonly home?: string | undefined;
  readonly hybrid?: boolean | undefined;
}

/** Returns the words of the command that starts a node in that mesh. */
export function upWords({ mesh, zone, home, hybrid }: MeshFacts, command = invocation()): string[] {
  const words = [command, 'up'];
  if (mesh !== 'default') words.push('--mesh', quote(mesh));
  if (hybrid === true) words.push('--hybrid');
  if (home !== undefined) words.push('--home', quote(home));
  if (zone !== undefined && zone !== (home ?? 'default')) words.push('--zone', quote(zone));
  return words;
}

export interface StorageFacts {
  readonly archive?: string | undefined;
  readonly homeArchive?: string | undefined;
  readonly archiveKeep?: number | undefined;
  readonly coldAfter?: number | undefined;
  readonly encryptionKeyFile?: string | undefined;
}

/** Returns the flags that every node needs that may become a validator. */
export function storageWords(facts: StorageFacts): string[] {
  const { archive, homeArchive, archiveKeep, coldAfter, encryptionKeyFile } = facts;
  const flags = {
    '--archive': archive,
    '--home-archive': homeArchive,
    '--archive-keep': periodWord(archiveKeep),
    '--cold-after': periodWord(coldAfter),
    '--encryption-key-file': encryptionKeyFile,
  };
  return Object.entries(flags).flatMap(([flag, value]) => (value === undefined ? [] : [flag, quote(value)]));
}

/** The units in which a length of time is typed, in milliseconds. */
export const unitMs: Readonly<Record<string, number>> = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1_000, ms: 1 };

function periodWord(ms: number | undefined): string | undefined {
  if (ms === undefined) return undefined;
  const unit = Object.entries(unitMs).find(([, length]) => ms % length === 0);
  return unit === undefined ? 'never' : `${ms / unit[1]}${unit[0]}`;
}

export interface JoinFacts extends MeshFacts, StorageFacts {
  /** The addresses of the node to join through. The best one is chosen. */
  readonly addresses: readonly string[];
  /** Whether other nodes on this machine discover the node automatically. */
  readonly discoverable: boolean;
  readonly networkKeyFile: string | undefined;
  /** Modules with agents and state machines. */
  readonly load?: readonly string[];
  readonly hasNetworkKey: boolean;
  /** The node was started with `--no-network-key`. */
  readonly isOpen?: boolean;
}

/** Returns the join command, or undefined if the node has no direct address. */
export function joinLine(facts: JoinFacts, command = invocation()): string | undefined {
  // Prefer an address that other machines can reach. Relayed addresses work only for existing members.
  const addresses = directOnes(facts.addresses);
  const reached = addresses.find((text) => !isLoopback(text));
  const address = reached ?? addresses[0];
  if (address === undefined) return undefined;
  const words = upWords(facts, command);
  if (reached !== undefined || !facts.discoverable) words.push('--bootstrap', address);
  if (facts.networkKeyFile !== undefined) words.push('--network-key-file', quote(facts.networkKeyFile));
  if (facts.isOpen === true) words.push('--no-network-key');
  words.push(...storageWords(facts));
  if (facts.load !== undefined && facts.load.length > 0) words.push('--load', ...facts.load.map(quote));
  const secret = facts.hasNetworkKey && facts.networkKeyFile === undefined ? 'QUORATE_NETWORK_KEY=… ' : '';
  return `${secret}${words.join(' ')}`;
}

export const isLoopback = (address: string): boolean =>
  /^\/(ip4\/127\.|ip6\/::1\/|dns[46]?\/localhost\/)/.test(address);

/** Quotes text for a POSIX shell. */
export function quote(text: string): string {
  return /^[\w./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}
