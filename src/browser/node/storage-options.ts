import type { Problems } from '../../base/checks/arguments.ts';
import type { StorageOptions } from '../../node/storage-options.ts';

const problem = 'does not work in a page';

export const storageProblems = ({ archive, encryptionKey }: StorageOptions): Problems => ({
  ...(archive && { archive: problem }),
  ...(encryptionKey && { encryptionKey: problem }),
});

export const resolveArchives = () => ({ archive: undefined });
