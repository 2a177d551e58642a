/** `mesh.links.grants`, and how an invitation or a site names a grant. */
import * as v from 'valibot';
import { checkCall } from '../../../../../base/checks/arguments.ts';
import { orderingArguments, orderingOptions } from '../../../../../protocols/store/store.ts';
import type { NamedGrants } from '../../../api/enrolment.ts';
import type { LinkGrant } from '../../../api/mesh-links.ts';
import { emptyGrant } from '../../../validator/rows.ts';
import { label } from '../../../wire/shapes.ts';
import { decodeGrant, encodeGrant, givenGrant } from '../../grants.ts';
import { encodeTemplate, placeholder } from '../../template.ts';
import { change, found, type HubParts } from '../changes.ts';
import { notFound } from '../refusals.ts';

export const grantOrName = v.lazy((given) => (typeof given === 'string' ? label : givenGrant));
export const nameArguments = v.object({ name: label, ...orderingOptions });
const setArguments = v.object({ ...nameArguments.entries, grant: givenGrant });

const literalBraces =
  "In a site's own grant, {site} is ordinary text. To have it filled in, store the grant with links.grants.set, and pass its name (--named-grant).";

/** Returns the fields of a command that gives a site this grant. */
export function grantFields(
  parts: HubParts,
  grant: LinkGrant | string,
): { readonly grant: Uint8Array; readonly grantName?: string } {
  if (typeof grant !== 'string') {
    if (JSON.stringify(grant).includes(placeholder)) parts.options.logger.warn(literalBraces);
    return { grant: encodeGrant(grant) };
  }
  return { grant: emptyGrant, grantName: grant };
}

export function namedGrantsOf(parts: HubParts): NamedGrants {
  const { directory } = parts;
  return {
    async set(name, given, options) {
      const grant = encodeTemplate(checkCall('grants.set', setArguments, options, { name, grant: given }).grant);
      await found(parts, options);
      await change(parts, { kind: 'links.define', name, grant }, options);
    },
    async list(options) {
      checkCall('grants.list', orderingArguments, options);
      await directory.refresh(options);
      const users = Map.groupBy(directory.sites.values(), ({ grantName }) => grantName);
      return Array.from(directory.grants, ([name, grant]) => ({
        name,
        grant: decodeGrant(grant),
        sites: users.get(name)?.length ?? 0,
      }));
    },
    async delete(name, options) {
      checkCall('grants.delete', nameArguments, options, { name });
      await directory.refresh(options);
      if (!directory.grants.has(name)) throw notFound('no-grant', name);
      await change(parts, { kind: 'links.undefine', name }, options);
    },
  };
}
