/**
 * What differs between operating systems. No other file asks which system it runs on: it asks for one of these traits,
 * and takes the system as a parameter, so that each variant can be tested on any machine.
 */
import { posix, win32 } from 'node:path';

export interface System {
  /** Other Unix systems count as `unix`. */
  readonly name: 'linux' | 'macos' | 'windows' | 'unix';
  /** Its variant of `node:path`. */
  readonly paths: typeof posix;
  /** Whether its usual disks ignore case. Any disk may differ, so ask the disk where that is possible. */
  readonly ignoresCase: boolean;
  /** Whether the mode and the user id of a file say who may use it. On Windows, Node.js makes both up. */
  readonly hasModes: boolean;
  /** Whether processes have groups and can handle signals. On Windows, every signal ends a process at once. */
  readonly hasSignals: boolean;
  /** Whether `sh` is always there. */
  readonly hasShell: boolean;
  /** The longest path of a Unix socket, in bytes. Undefined where Node.js has named pipes instead. */
  readonly maxSocketBytes: number | undefined;
  /** Whether a directory can be synced. NTFS keeps a journal of its own instead. */
  readonly syncsDirectories: boolean;
  /** Whether `O_DSYNC` makes a write durable. On macOS it does not flush the disk's cache. */
  readonly syncsWrites: boolean;
  /** Whether a rename can replace a file that is open. */
  readonly replacesOpenFiles: boolean;
  /** Whether `stat` and `fstat` agree on a file's device. On Windows, some versions of libuv do not. */
  readonly hasDeviceIds: boolean;
  /** Whether closing any descriptor of a file drops all of the process's locks on it, as POSIX demands. */
  readonly dropsLocksOnClose: boolean;
  /** `O_EXLOCK`, with which `open` takes a lock that belongs to its descriptor. Node.js has no name for it. */
  readonly lockFlag?: number;
  /** The environment variable that names the user's directory for state. */
  readonly stateVariable: string;
  /** The temporary directory that all users share, whatever the environment says. */
  readonly sharedTemporary: string | undefined;
  /** The command that prints what `TMPDIR` is after a login, where the system sets it. */
  readonly temporaryQuery?: readonly [program: string, ...args: string[]];
  /** The names that no file can have. */
  readonly reservedNames: RegExp;
}

const unix: System = {
  name: 'unix',
  paths: posix,
  ignoresCase: false,
  hasModes: true,
  hasSignals: true,
  hasShell: true,
  maxSocketBytes: 103,
  syncsDirectories: true,
  syncsWrites: false,
  replacesOpenFiles: true,
  hasDeviceIds: true,
  dropsLocksOnClose: true,
  stateVariable: 'XDG_STATE_HOME',
  sharedTemporary: '/tmp',
  reservedNames: /^\.{0,2}$|[/\0]/,
};

const systems: Partial<Record<NodeJS.Platform, System>> = {
  linux: { ...unix, name: 'linux', maxSocketBytes: 107, syncsWrites: true },
  darwin: {
    ...unix,
    name: 'macos',
    ignoresCase: true,
    lockFlag: 0x20,
    temporaryQuery: ['getconf', 'DARWIN_USER_TEMP_DIR'],
  },
  win32: {
    name: 'windows',
    paths: win32,
    ignoresCase: true,
    hasModes: false,
    hasSignals: false,
    hasShell: false,
    maxSocketBytes: undefined,
    syncsDirectories: false,
    syncsWrites: false,
    replacesOpenFiles: false,
    hasDeviceIds: false,
    dropsLocksOnClose: false,
    stateVariable: 'LOCALAPPDATA',
    sharedTemporary: undefined,
    // Devices, also with an extension, and names whose end is dropped.
    reservedNames: /^$|^(con|prn|aux|nul|com\d|lpt\d)(\.|$)|[. ]$|[\\/:*?"<>|\0]/i,
  },
};

/** Returns the traits of a system, by default of this one. */
export const systemOf = (platform: NodeJS.Platform = process.platform): System => systems[platform] ?? unix;

export const isFileName = (name: string, system: System = systemOf()): boolean => !system.reservedNames.test(name);

/** Returns whether a file's mode gives other users one of the rights in `rights`. Undefined if the mode says nothing. */
export const isOpenToOthers = (mode: number, system: System = systemOf(), rights = 0o077): boolean | undefined =>
  system.hasModes ? (mode & rights) !== 0 : undefined;

/**
 * Returns whether a key file is too open to be used. Its group may read one that is read-only or another user's,
 * because that is how Kubernetes and administrators hand a secret to a service.
 */
export function isKeyExposed({ mode, uid }: { readonly mode: number; readonly uid: number }): boolean | undefined {
  const isHandedOver = (mode & 0o200) === 0 || uid !== process.getuid?.();
  return isOpenToOthers(mode, systemOf(), isHandedOver ? 0o037 : 0o077);
}
