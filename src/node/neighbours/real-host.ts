/** The real host of a member: its key and epoch in the data directory, the libp2p network, and its logs on disk. */

import { join } from 'node:path';
import { type OpenStates, statesName } from '../../agents/supervised/saves/own-store.ts';
import { createIdentity, type Identity } from '../../base/identity/identity.ts';
import type { Libp2pNetworkOptions } from '../../p2p/libp2p/network-options.ts';
import type { Network } from '../../p2p/network.ts';
import { peerlessNetwork } from '../../p2p/peerless-network.ts';
import { FeedJournal, type FeedJournalParts } from '../../protocols/replication/feed-journal.ts';
import type { Room } from '../../protocols/store/quota/quota-declaration.ts';
import { openChunkFile, removeChunkFile } from '../../storage/chunk-file.ts';
import { lockDataDir } from '../../storage/data-dir.ts';
import { lookAtDisk } from '../../storage/disk-room.ts';
import type { Cipher } from '../../storage/encryption/cipher.ts';
import { loadOrCreateIdentity, nextEpoch } from '../../storage/key-file.ts';
import { openLogFiles } from '../../storage/log-files.ts';
import { areChunksInMemory, memoryBytes, sharedPageBudget } from '../../storage/memory-room.ts';
import { makeDirectory } from '../../storage/whole-file.ts';
import { documentsIn } from '../files/document-file.ts';
import { openGatekeeperFile } from '../files/gatekeeper-file.ts';
import { groupDirectories } from '../files/group-directories.ts';
import { openArchive } from '../files/open-archive.ts';
import { partialsIn } from '../files/partials-file.ts';
import { openPeersFile } from '../files/peers-file.ts';
import { type ValidatorFiles, validatorFiles } from '../files/validator-files.ts';
import type { Host } from '../host.ts';
import { type Assembly, partOf } from '../parts.ts';
import { isRootless, networkName } from '../rootless.ts';

/** Prepares the files of a locked directory, and returns their cipher. A page has nothing to prepare. */
type Open = (dataDir: string) => Promise<Cipher | undefined>;

export async function realHost<Custom>(assembly: Assembly<Custom>, open?: Open): Promise<Host> {
  const { options } = assembly;
  const { identity, epoch, cipher } = await openIdentity(assembly, open);
  const network = isLoneDevice(assembly)
    ? peerlessNetwork(identity.id)
    : await libp2pNetwork(assembly, identity, epoch);
  const { dataDir, coordination } = options;
  // A site stays small even on a large machine, whose memory is meant for other programs.
  const pageBudget = options.mode === 'hybrid' ? undefined : sharedPageBudget();
  const filesIn = async (directory: string | undefined): Promise<ValidatorFiles> => {
    if (directory !== undefined) await makeDirectory(directory);
    return validatorFiles(directory, coordination.durable, cipher, pageBudget);
  };
  const directories = dataDir === undefined ? undefined : groupDirectories(dataDir, options);
  const journal = await openJournal(assembly, cipher);
  const archive = await openArchive(options, journal);
  if (archive !== undefined) assembly.lifecycle.add('archive', () => archive.close());
  // The feeds have agents of the whole mesh, which must not reach a region's bucket. An edge site needs them offline.
  const keepsFeeds = options.mode === 'hybrid';
  const ofHome = await openArchive(
    { ...options, archive: options.homeArchive, keepsFeeds },
    keepsFeeds ? journal : undefined,
  );
  if (ofHome !== undefined) assembly.lifecycle.add('archive of the home', () => ofHome.close());
  return {
    identity,
    epoch,
    passEpoch: dataDir === undefined ? undefined : (taken) => nextEpoch(dataDir, { wallNow: () => taken }),
    network,
    files: await filesIn(directories?.root),
    homeFiles: options.home === undefined ? undefined : await filesIn(directories?.home),
    gatekeeperFile: dataDir === undefined ? undefined : await openGatekeeperFile(dataDir, cipher),
    peersFile:
      dataDir === undefined ? undefined : await openPeersFile(dataDir, networkName(options), options.logger, cipher),
    journal,
    makeArchive: archive?.make,
    makeHomeArchive: ofHome?.make,
    openStates: statesIn(assembly, cipher),
    openDocuments: documentsIn(dataDir, options.logger, cipher),
    partials: dataDir === undefined ? undefined : partialsIn(dataDir, cipher),
    lookAtDisk: dataDir === undefined ? undefined : () => lookAtDisk(dataDir),
    room: () => roomIn(coordination.durable ? dataDir : undefined),
  };
}

/** Returns true for the only device of a linked site, unless its application uses libp2p. */
function isLoneDevice<Custom>({ options, neighbours = [] }: Assembly<Custom>): boolean {
  const { transports, peerDiscovery, services } = options.libp2p;
  const uses = [options.listen, options.bootstrap, neighbours, transports, peerDiscovery, Object.keys(services)];
  return isRootless(options) && uses.every(({ length }) => length === 0);
}

async function libp2pNetwork<Custom>(assembly: Assembly<Custom>, identity: Identity, epoch: number): Promise<Network> {
  const { options, version, telemetry, onError } = assembly;
  const { clock } = partOf(assembly, 'network');
  const { Libp2pNetwork } = await import('../../p2p/libp2p/network.ts');
  return new Libp2pNetwork({
    identity,
    meshName: networkName(options),
    version,
    epoch,
    listen: options.listen,
    announce: options.announce,
    relay: options.relay,
    libp2p: options.libp2p,
    ...(options.networkKey === undefined ? {} : { networkKey: options.networkKey }),
    ...(options.allow === undefined ? {} : { allow: options.allow }),
    clock,
    meter: telemetry?.meter as Libp2pNetworkOptions['meter'],
    onError,
  });
}

/** Measures the room for a validator's state: in a directory, or else in memory. */
async function roomIn(directory: string | undefined): Promise<Room | undefined> {
  if (directory === undefined) return { freeDiskBytes: Number.POSITIVE_INFINITY, memoryBytes: memoryBytes() };
  const { freeBytes, problem } = await lookAtDisk(directory);
  if (problem !== undefined) return undefined;
  return { freeDiskBytes: freeBytes, memoryBytes: areChunksInMemory ? memoryBytes() : Number.POSITIVE_INFINITY };
}

async function openJournal<Custom>(
  { options, clock }: Assembly<Custom>,
  cipher: Cipher | undefined,
): Promise<FeedJournal | undefined> {
  const { dataDir: path, mesh, logger } = options;
  if (path === undefined) return undefined;
  const log: FeedJournalParts['log'] = (level, message, data) => logger[level](message, data);
  return FeedJournal.open({ files: await openLogFiles(path, cipher), path, mesh, clock, log });
}

function statesIn<Custom>(
  { options: { dataDir, logger } }: Assembly<Custom>,
  cipher: Cipher | undefined,
): OpenStates | undefined {
  if (dataDir === undefined) return undefined;
  const path = join(dataDir, statesName);
  return async (isDamaged) => {
    if (isDamaged) {
      const text = `${path} is damaged, and is replaced. This node gets the saved states of agents from the validators and from other nodes. Check the disk.`;
      logger.error(text, { path });
      await removeChunkFile(path);
    }
    return openChunkFile(path, cipher);
  };
}

/** Locks the data directory and loads the key and next epoch. Without a data directory, creates a new identity. */
async function openIdentity<Custom>(
  assembly: Assembly<Custom>,
  open: Open | undefined,
): Promise<{ readonly identity: Identity; readonly epoch: number; readonly cipher?: Cipher | undefined }> {
  const { dataDir } = assembly.options;
  // A new identity may start with any epoch. The wall clock gives a readable one.
  if (dataDir === undefined) return { identity: createIdentity(), epoch: assembly.clock.wallNow() };
  if (assembly.isDataDirLocked !== true) {
    const lock = await lockDataDir(dataDir);
    assembly.lifecycle.add('data directory', () => lock.release());
    void lock.lost.then(assembly.fail);
  }
  const cipher = await open?.(dataDir);
  return { identity: await loadOrCreateIdentity(dataDir, cipher), epoch: await nextEpoch(dataDir), cipher };
}
