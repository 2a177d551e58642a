/** `mesh.links.crews` at a hub. */
import * as v from 'valibot';
import { resources } from '../../../../base/access/grant.ts';
import { checkCall } from '../../../../base/checks/arguments.ts';
import { QuorateError } from '../../../../base/errors.ts';
import type { OrderingOptions } from '../../../../protocols/store/options.ts';
import { orderingArguments, orderingOptions } from '../../../../protocols/store/store.ts';
import type { Crew, CrewGrant, Crews } from '../../api/crews.ts';
import { listedGrant } from '../../validator/commands.ts';
import { label, siteName } from '../../wire/shapes.ts';
import { decodeGrant } from '../grants.ts';
import { linkGrantEntries } from '../options.ts';
import { encodeTemplate } from '../template.ts';
import { change, found, type HubParts } from './changes.ts';
import { nameArguments } from './enrolment/named-grants.ts';
import { notFound } from './refusals.ts';

const crewGrant = v.pipe(
  v.custom<object>((given) => !Array.isArray(given), 'must be an object, such as { agents: [...] }'),
  v.strictObject({
    ...linkGrantEntries,
    ...v.entriesFromList(
      resources.filter((resource) => resource !== 'agents' && resource !== 'documents'),
      v.optional(v.never('do not cross between neighbours; grant agents or documents')),
    ),
  }) as v.GenericSchema<object>,
) as v.GenericSchema<unknown, CrewGrant>;

const setArguments = v.object({ ...nameArguments.entries, grant: crewGrant });
const memberArguments = v.object({ name: label, site: siteName, ...orderingOptions });

export function crewsOf(parts: HubParts): Crews {
  const { directory } = parts;
  async function list(options?: OrderingOptions): Promise<Crew[]> {
    checkCall('crews.list', orderingArguments, options);
    const [all] = await Promise.all([directory.readAll('crews', listedGrant, options), directory.refresh(options)]);
    const byCrew = Map.groupBy(directory.sites.keys(), (site) => directory.sites.get(site)?.crew);
    return all.map(({ name, grant }) => ({ name, grant: decodeGrant(grant), sites: byCrew.get(name)?.sort() ?? [] }));
  }
  return {
    list,
    async set(name, given, options) {
      const grant = encodeTemplate(checkCall('crews.set', setArguments, options, { name, grant: given }).grant);
      await found(parts, options);
      await change(parts, { kind: 'links.defineCrew', name, grant }, options);
    },
    async delete(name, options) {
      checkCall('crews.delete', nameArguments, options, { name });
      if (!(await list(options)).some((crew) => crew.name === name)) throw notFound('no-crew', name);
      await change(parts, { kind: 'links.deleteCrew', name }, options);
    },
    async add(name, site, options) {
      checkCall('crews.add', memberArguments, options, { name, site });
      await change(parts, { kind: 'links.assign', name: site, crew: name }, options);
    },
    async remove(name, site, options) {
      checkCall('crews.remove', memberArguments, options, { name, site });
      await directory.refresh(options);
      if (directory.sites.get(site)?.crew !== name) {
        const text = `There is no site '${site}' in a crew '${name}'. 'quorate crews' lists them.`;
        throw new QuorateError('NOT_FOUND', text, { name, site });
      }
      await change(parts, { kind: 'links.assign', name: site }, options);
    },
  };
}
