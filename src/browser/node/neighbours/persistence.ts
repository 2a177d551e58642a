/** Asks the browser to keep this origin's data. Otherwise it may delete the data when its disk runs low. */
import type { MeshStatus } from '../../../node/health/status.ts';

/** Returns a function that gives the answer so far. Nothing waits for it: some browsers ask the user. */
export function askForPersistence(onError: (error: unknown) => void): () => MeshStatus['persistence'] {
  let answer: MeshStatus['persistence'] = 'asked';
  const { storage } = navigator;
  // A worker cannot ask, but shares what its page was granted.
  const asking = typeof storage.persist === 'function' ? storage.persist() : storage.persisted();
  asking.then(
    (isGranted) => {
      answer = isGranted ? 'granted' : 'denied';
    },
    (error: unknown) => {
      answer = 'denied';
      onError(error);
    },
  );
  return () => answer;
}
