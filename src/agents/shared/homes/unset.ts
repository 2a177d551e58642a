/** Removes the scheme of a kind, or retires it, after checking that no home needs it. */
import { QuorateError } from '../../../base/errors.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import type { Homes } from '../../../work/homes/homes.ts';
import { homeOption } from '../../../work/homes/names.ts';
import { kindKey } from '../hosts/entries.ts';
import { readKind } from '../hosts/kind-hosts.ts';
import type { Directory } from '../policy/directory.ts';
import { accepted } from '../policy/home-commands.ts';
import { hasUnitsOf, keepsKind } from '../policy/usage.ts';
import type { UnsetHomeOptions } from './unset-options.ts';

interface UnsetParts {
  readonly homes: Pick<Homes, 'root' | 'all'>;
  readonly directory: Directory;
  readonly entries: SharedEntries;
}

/** Resolves with false if the root lists no scheme for the kind. */
export async function unsetScheme(
  { homes, directory, entries }: UnsetParts,
  kind: string,
  { retire, ...options }: UnsetHomeOptions,
): Promise<boolean> {
  const { client } = homes.root.store;
  await directory.loadHomes(options);
  const scheme = directory.schemes.get(kind);
  if (scheme === undefined) return false;
  const stays = (why: string): QuorateError =>
    new QuorateError('CONFLICT', `The kind '${kind}' keeps ${homeOption(scheme)}, because ${why}.`, { kind });

  let retires = false;
  for (const home of homes.all(kind).filter((one) => one !== homes.root)) {
    const used = `the home '${home.name}' has used it. Give the kind another name`;
    if (await keepsKind(home, kind, options)) throw stays(`${used}, or first delete what that home keeps of it`);
    retires ||= scheme === 'spread' && (await hasUnitsOf(home, kind, options));
    if (retires && !retire) throw stays(`${used}. If you no longer need it, use the option 'retire'`);
  }
  for (const [node, entry] of entries.of(kindKey(kind))) {
    if (retires || readKind(entry)?.servesHome !== undefined)
      throw stays(`${entries.nameOf(node)} hosts it, and may use that option at any time. Stop such hosts first`);
  }

  const NOT_PERMITTED = (): string =>
    "Only a validator of the root removes the home of a kind, and this node is not one. 'quorate validators' lists them.";
  const command = { kind: 'homes.unset', of: kind, ...(retires && { retires }) };
  accepted(await client.repeat(command, options), { NOT_PERMITTED });
  await directory.reconcileHomes(options.signal);
  return true;
}
