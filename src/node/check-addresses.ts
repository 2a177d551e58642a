/** Parses the addresses in the options. It is apart from the other checks, so that a local mesh loads no parser. */

import { multiaddr } from '@multiformats/multiaddr';
import { asMultiaddr } from '../base/addresses.ts';
import { wrongOptions } from '../base/checks/arguments.ts';
import type { MeshOptions } from './options.ts';
import { noMultiaddr } from './resolve-options.ts';

const names = ['listen', 'announce', 'bootstrap'] as const;

function isAddress(text: string): boolean {
  // biome-ignore lint/plugin/no-swallowed-errors: the parser throws errors of many classes for invalid text.
  try {
    return multiaddr(asMultiaddr(text)).getComponents().length > 0;
  } catch {
    return false;
  }
}

/** Throws `INVALID_OPTIONS` if an address is invalid. The error also names the `others` that `resolveOptions` found. */
export function checkAddresses(options: Pick<MeshOptions, (typeof names)[number]>, others: object = {}): void {
  const problems = names
    .flatMap((name) => {
      const addresses: string[] = Array.isArray(options[name]) ? options[name] : [];
      return addresses.flatMap((address, index) => (isAddress(address) ? [] : [[`${name}.${index}`, noMultiaddr]]));
    })
    .filter(([path = '']) => !(path in others));
  if (problems.length > 0) throw wrongOptions({ ...others, ...Object.fromEntries(problems) });
}
