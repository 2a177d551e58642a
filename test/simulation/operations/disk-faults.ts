/** The ways in which the disk of a host that is down loses what it had confirmed. */
import { pick } from './draws.ts';
import { copyOf, Directory, type Disk, type File } from './machine/disk.ts';
import type { Rng } from './machine/product.ts';

export interface Harm {
  readonly disk: Disk;
  /** The same disk at an earlier time. */
  readonly earlier: Disk;
  /** The data directory of its node. */
  readonly dataDir: string;
  readonly rng: Rng;
}

const logOf = ({ dataDir }: Harm): string => `${dataDir}/validator/pbft.log`;
const anyFile = ({ disk, dataDir, rng }: Harm): string => pick(rng, disk.pathsIn(dataDir));

function putBack({ disk, earlier }: Harm, path: string): string {
  const entry = earlier.find(path);
  disk.name(path, entry && copyOf(entry));
  return path;
}

function lose({ disk }: Harm, path: string): string {
  disk.name(path, undefined);
  return path;
}

/** Each returns the path that it has changed. */
export const harms = {
  'the last blocks of the log read as zeros'(harm: Harm): string {
    const { bytes } = harm.disk.get(logOf(harm)) as File;
    const blocks = pick(harm.rng, [1, 2, 8]);
    bytes.fill(0, Math.max(512, (Math.floor(bytes.findLastIndex(Boolean) / 4_096) + 1 - blocks) * 4_096));
    return logOf(harm);
  },
  'a file reads as zeros'(harm: Harm): string {
    const path = pick(harm.rng, [logOf(harm), anyFile(harm)]);
    Object.assign(harm.disk.get(path), { bytes: Buffer.alloc(0), chunks: undefined });
    return path;
  },
  'a file is gone': (harm: Harm): string => lose(harm, pick(harm.rng, [logOf(harm), anyFile(harm)])),
  'a file is older': (harm: Harm): string => putBack(harm, pick(harm.rng, [logOf(harm), anyFile(harm)])),
  'the folder of the validator is gone': (harm: Harm): string => lose(harm, `${harm.dataDir}/validator`),
  'the folder of the validator is older': (harm: Harm): string => putBack(harm, `${harm.dataDir}/validator`),
  'all but the key is gone'({ disk, dataDir }: Harm): string {
    disk.name(dataDir, new Directory([['node.key', disk.get(`${dataDir}/node.key`)]]));
    return dataDir;
  },
  'the disk is older': (harm: Harm): string => putBack(harm, '/var'),
};
export type HarmName = keyof typeof harms;
