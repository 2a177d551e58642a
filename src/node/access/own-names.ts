/** The names that the key of a home can open. Pure. */
import type { Permissions, Resource } from '../../base/access/access.ts';
import { ofAgents, resources } from '../../base/access/grant.ts';
import type { Homes } from '../../work/homes/homes.ts';
import { zoneIn } from '../../work/homes/names.ts';
import { kindAbove } from '../../work/host-lists.ts';

type Named = { readonly name?: string; readonly prefix?: string };

/** Describes the first permission that reaches beyond a home, or returns undefined if none does. */
export function beyondHome(grant: Permissions, home: string, homes: Pick<Homes, 'schemeOf'>): string | undefined {
  const isOwn = (resource: Resource, text: string, isPrefix: boolean): boolean => {
    const kind = kindAbove(text);
    // The runs of a workflow are the root's, whatever it is called.
    if (kind === 'zone') return resource !== 'workflows' && text.startsWith(`zone/${home}/`);
    if (!ofAgents.includes(resource) || homes.schemeOf(kind) !== 'zone') return false;
    // As a name, 'till/shop-7' is one agent. As a prefix, it also covers the home 'shop-70'.
    const start = isPrefix ? text : `${text}/`;
    return start.startsWith(`${kind}/${home}/`) && zoneIn(start) === home;
  };
  for (const resource of resources) {
    for (const permission of grant[resource] ?? []) {
      const { name = '', prefix }: Named = typeof permission === 'string' ? { name: permission } : permission;
      if (!isOwn(resource, prefix ?? name, prefix !== undefined))
        return prefix === undefined ? `'${name}' of ${resource}` : `the prefix '${prefix}' of ${resource}`;
    }
  }
  return undefined;
}

/** A token that opens nothing only proves who its holder is, which is a matter of the whole mesh. */
export const opensAnything = (grant: Permissions): boolean => resources.some((resource) => grant[resource]?.length);
