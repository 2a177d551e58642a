/** The operations on crews. */
import { QuorateError } from '../../../base/errors.ts';
import { duration } from '../../../base/reporting/figures.ts';
import type { CommandGroup } from '../../../control/command-group.ts';
import { argument, objectInFile, requiredOption, text, timeout } from '../../../control/field.ts';
import { toJson } from '../../../control/json.ts';
import { type Operation, operation } from '../../../control/operation.ts';
import { type CrewLink, membersInWords, rowOfCrew } from '../../../control/overview/crews.ts';
import { byLinkName } from '../../../control/overview/fleet.ts';
import { paint, table } from '../../../control/text.ts';
import type { Crew, CrewGrant } from '../api/crews.ts';

const crewGrant = objectInFile<CrewGrant>('{"agents": [{"prefix": "kitchen/", "methods": ["cook"], "can": ["call"]}]}');
const crewName = argument('<name>', 'the name of the crew', text);
const member = { name: crewName, site: argument('<site>', 'the name of the site', text), timeoutMs: timeout() };

interface ListedCrew extends Crew {
  readonly links: readonly CrewLink[];
}

function partOfCrew({ name, state, backlog, crew, via, carried, crewReport }: CrewLink): CrewLink {
  return { name, state, backlog, crew, via, carried, crewReport };
}

const operations: readonly Operation[] = [
  operation({
    name: 'crews list',
    access: 'administration',
    isReading: true,
    isDefault: true,
    summary: 'show who reaches whom, and what waits or is carried',
    help: `
This is what each site last reported. WAITING counts its own messages, and
CARRIES those of others. 'quorate links SITE' names all that a row leaves out.
At a site, use 'quorate links'.`,
    input: { name: argument('[name]', 'show the sites and the grant of this crew', text), timeoutMs: timeout() },
    async run({ links }, { name, ...options }, { signal }): Promise<ListedCrew[]> {
      const all = await links.crews.list({ ...options, signal });
      const named = all.filter((crew) => name === undefined || crew.name === name).sort(byLinkName);
      if (name !== undefined && named.length === 0)
        throw new QuorateError('NOT_FOUND', `There is no crew '${name}'. 'quorate crews' lists all.`, { name });
      const byCrew = Map.groupBy(await links.list({ ...options, signal }), ({ crew }) => crew);
      return named.map((crew) => ({ ...crew, links: byCrew.get(crew.name)?.map(partOfCrew) ?? [] }));
    },
    text(found, _reader, { name }) {
      const [first] = found;
      if (first === undefined) return "There are no crews. 'quorate crews set' makes one.\n";
      if (name !== undefined) return describeCrew(first);
      const rows = found.map((crew) => [crew.name, String(crew.sites.length), membersInWords(crew.links)]);
      return table(['CREW', 'SITES', 'STATE'], rows);
    },
  }),
  operation({
    name: 'crews set',
    access: 'administration',
    summary: 'create a crew, or replace its grant',
    help: `
Sites join with --crew on 'invite', 'enrolment create' and 'enrolment approve'.
In a name or prefix, {site} stands for the name of the site that acts.`,
    input: {
      name: crewName,
      grant: requiredOption('--grant <file>', 'what its sites may do at each other, as JSON', crewGrant),
      timeoutMs: timeout(),
    },
    async run(mesh, { name, grant, ...options }, { signal }) {
      await mesh.links.crews.set(name, grant, { ...options, signal });
      return { set: name };
    },
    text: ({ set }) => `The crew ${set} has this grant. Each site gets it from the hub, or from a neighbour.\n`,
  }),
  operation({
    name: 'crews add',
    access: 'administration',
    summary: 'move a site into a crew, out of any other',
    input: member,
    async run(mesh, { name, site, ...options }, { signal }) {
      await mesh.links.crews.add(name, site, { ...options, signal });
      return { crew: name, added: site };
    },
    text: ({ crew, added }) => `${added} is in the crew ${crew}.\n`,
  }),
  operation({
    name: 'crews remove',
    access: 'administration',
    summary: 'take a site out of a crew; it keeps its link',
    help: "\nFor a site that is gone for good, use 'quorate homes forget' instead.",
    input: member,
    async run(mesh, { name, site, ...options }, { signal }) {
      await mesh.links.crews.remove(name, site, { ...options, signal });
      return { crew: name, removed: site };
    },
    text: ({ crew, removed }) =>
      `${removed} has left the crew ${crew}. Messages between them wait, in case it returns.\n`,
  }),
  operation({
    name: 'crews delete',
    access: 'administration',
    summary: 'delete a crew that no site or key is in',
    input: { name: crewName, timeoutMs: timeout() },
    async run(mesh, { name, ...options }, { signal }) {
      await mesh.links.crews.delete(name, { ...options, signal });
      return { deleted: name };
    },
    text: ({ deleted }) => `The crew ${deleted} is deleted.\n`,
  }),
];

export const crews: CommandGroup = {
  name: 'crews',
  summary: 'let sites work together without their hub, and show how they do',
  section: 'mesh',
  operations,
};

function describeCrew({ name, grant, links }: ListedCrew): string {
  const { summary, notes, members } = rowOfCrew(name, links);
  const rows = members.map(({ name: site, way, reaches, waiting, carries, reportedAt: at }) => {
    const changed = at === undefined ? '' : `${duration(Math.max(0, Date.now() - at))} ago`;
    return [site, way, reaches, waiting, carries, changed].map((cell) => cell || '–');
  });
  return [
    table(['SITE', 'HUB', 'REACHES', 'WAITING', 'CARRIES', 'CHANGED'], rows),
    paint.dim(summary),
    ...notes,
    `${paint.dim('grant')} ${toJson(grant)}\n`,
  ].join('\n');
}
