/** The settings with which the background process connects to other machines. */

import { QuorateError } from '../../base/errors.ts';
import { given } from '../../control/operation.ts';
import { invocation, isLoopback } from '../../control/shell/join-line.ts';
import { readNetworkKey } from '../../control/shell/network-key.ts';
import { checkAddresses } from '../../node/check-addresses.ts';
import { resolveOptions } from '../../node/resolve-options.ts';

export interface JoinSettings {
  readonly listen?: readonly string[];
  readonly bootstrap?: readonly string[];
  /** An absolute path. */
  readonly networkKeyFile?: string;
}

/**
 * Merges the new settings `told` into `before`. New addresses replace all previous ones, and the key stays until
 * another is given. Throws if a node could not start with the result. Throws `INVALID_ARGUMENT` if the mesh would be
 * reachable from other machines without a key.
 */
export function joiningAfter(before: JoinSettings, told: JoinSettings): JoinSettings {
  const { networkKeyFile = before.networkKeyFile } = told;
  const { listen, bootstrap } = (told.listen ?? told.bootstrap) ? told : before;
  const addresses = given({ listen, bootstrap });
  const networkKey = networkKeyFile && readNetworkKey(networkKeyFile);
  checkAddresses(resolveOptions({ mode: 'cluster', ...addresses, ...given({ networkKey }) }));
  if (networkKey === undefined && !Object.values(addresses).flat().every(isLoopback)) {
    throw new QuorateError(
      'INVALID_ARGUMENT',
      `Without a key, strangers could join the mesh and give work to your agents. Make one, and copy it to the other machine: ${invocation()} keygen --network --out mesh.key\nThen add on both: --network-key-file mesh.key`,
    );
  }
  return given({ ...addresses, networkKeyFile });
}

/** Converts the settings to flags for `quorate up`. */
export function optionsOf({ listen, bootstrap, networkKeyFile }: JoinSettings): readonly string[] {
  return [
    ...(listen === undefined ? [] : ['--listen', ...listen]),
    ...(bootstrap === undefined ? [] : ['--bootstrap', ...bootstrap]),
    ...(networkKeyFile === undefined ? [] : ['--network-key-file', networkKeyFile]),
  ];
}
