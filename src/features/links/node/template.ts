/** The placeholder `{site}` in a named grant. Pure. A site's own grant has none: its braces are literal. */
import type { Permission, Resource } from '../../../base/access/access.ts';
import { resources } from '../../../base/access/grant.ts';
import { invalid } from '../../../base/checks/arguments.ts';
import type { LinkGrant } from '../api/mesh-links.ts';
import type { Place } from '../validator/commands.ts';
import { encodeGrant } from './grants.ts';

export const placeholder = '{site}';
const longestName = 'x'.repeat(64);
const brace = /[{}]/;

const permissionsIn = (grant: LinkGrant, resource: Resource): readonly Permission[] => grant[resource] ?? [];

function placeOf(resource: Resource, permission: Permission): Place {
  const { name = '', prefix }: { name?: string; prefix?: string } =
    typeof permission === 'string' ? { name: permission } : permission;
  return { resource, start: prefix ?? name, isPrefix: prefix !== undefined };
}

const placesIn = (grant: LinkGrant): Place[] =>
  resources.flatMap((resource) => permissionsIn(grant, resource).map((permission) => placeOf(resource, permission)));

/** A name has no '/', so as a whole segment it reaches nothing of another name. As the first, it would choose a kind. */
function problemOf(resource: Resource, permission: Permission): string | undefined {
  const { start, isPrefix } = placeOf(resource, permission);
  const segments = start.split('/');
  const methods = typeof permission === 'string' ? [] : (permission.methods ?? []);
  if (methods.some((method) => brace.test(method)) || (resource === 'workflows' && brace.test(start)))
    return "must have no braces in the name of a method or workflow, or a site's name would choose the code that it runs";
  if (segments.some((segment, index) => brace.test(segment) && (segment !== placeholder || index === 0)))
    return "may have braces only in {site}, as a whole segment after a '/', as in 'takings/{site}'";
  if (isPrefix && segments.at(-1) === placeholder)
    return "must have a '/' after {site} in a prefix, or shop-1 would get what belongs to shop-10";
  return undefined;
}

/** Throws `INVALID_ARGUMENT` if a name could widen the grant, and `PAYLOAD_TOO_LARGE` if one could make it too large. */
export function encodeTemplate(grant: LinkGrant): Uint8Array {
  for (const resource of resources) {
    for (const [index, permission] of permissionsIn(grant, resource).entries()) {
      const problem = problemOf(resource, permission);
      if (problem !== undefined) throw invalid('The grant was not stored', { [`grant.${resource}.${index}`]: problem });
    }
  }
  encodeGrant(grantFor(longestName, grant));
  return encodeGrant(grant);
}

export function grantFor(site: string, template: LinkGrant): LinkGrant {
  const fill = (resource: Resource, permission: Permission): Permission => {
    const { start, isPrefix } = placeOf(resource, permission);
    const filled = start.replaceAll(placeholder, site);
    return typeof permission === 'string' ? filled : { ...permission, [isPrefix ? 'prefix' : 'name']: filled };
  };
  const lists = resources
    .filter((resource) => template[resource] !== undefined)
    .map((resource) => [resource, permissionsIn(template, resource).map((permission) => fill(resource, permission))]);
  return { ...template, ...Object.fromEntries(lists) };
}

/** Returns what a site gets because of its name. */
export const placesOf = (site: string, template: LinkGrant): Place[] =>
  placesIn(template)
    .filter(({ start }) => start.includes(placeholder))
    .map((place) => ({ ...place, start: place.start.replaceAll(placeholder, site) }));

/** Returns whether another grant or entry spells out a site's place, as `ledger/all` does beside `ledger/{site}`. */
export function isSpelledOut(site: string, template: LinkGrant, all: readonly LinkGrant[]): boolean {
  const others = all.flatMap(placesIn);
  return placesIn(template).some(({ resource, start }) => {
    const at = start.indexOf(placeholder);
    const own = `${start.slice(0, at)}${site}/`;
    return at >= 0 && others.some((other) => other.resource === resource && `${other.start}/`.startsWith(own));
  });
}
