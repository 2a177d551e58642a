/** `quorate links doctor`, and the link checks that `quorate doctor` adds to those of `mesh.health()`. */
import { messageOf } from '../../../base/errors.ts';
import { type Finding, ok, warn } from '../../../base/reporting/finding.ts';
import { argument, text, timeout } from '../../../control/field.ts';
import { operation } from '../../../control/operation.ts';
import { crewsInWords } from '../../../control/overview/crews.ts';
import { linksInWords } from '../../../control/overview/fleet.ts';
import { describeFinding, few, paint, plural } from '../../../control/text.ts';
import type { Mesh } from '../../../node/mesh.ts';

type LinkStatus = Awaited<ReturnType<Mesh['links']['list']>>[number];

const timeoutMs = 3_000;
const maxNamed = 5;

export async function checkLinks(mesh: Mesh, signal: AbortSignal): Promise<Finding[]> {
  const { links } = mesh.status();
  if (links === undefined) return [];
  const all = await mesh.links.list({ timeoutMs, signal }).catch(messageOf);
  if (typeof all === 'string') {
    return [warn('links', `the links were not checked: ${all}`, "Check the validators with 'quorate validators'.")];
  }
  const crews = crewsInWords(all);
  const ofCrews = crews === undefined ? [] : [ok(links.site === undefined ? 'crews' : 'crew', crews)];
  if (links.site !== undefined) return [checkUplink(all[0] as LinkStatus), ...ofCrews];
  return [...checkFleet(all), ...ofCrews, ...checkBraces(all)];
}

function checkUplink({ state, version, via, backlog, problem = 'it is connecting' }: LinkStatus): Finding {
  const waiting = `${plural(backlog.outgoing, 'message')} to send`;
  const way = via === undefined ? '' : ` through ${via}`;
  if (state === 'online') return ok('link', `connected${way} to the hub, which runs quorate ${version}; ${waiting}`);
  return warn('link', `not connected to the hub, with ${waiting}: ${problem}`, 'This site keeps working and retrying.');
}

function checkFleet(all: readonly LinkStatus[]): Finding[] {
  const fleet = ok('fleet', linksInWords(all));
  const expired = all.filter(({ state }) => state === 'expired').map(({ name }) => name);
  if (expired.length === 0) return [fleet];
  const advice = "Invite each again with 'quorate invite NAME', or remove it with 'quorate homes forget NAME'.";
  return [fleet, warn('invitation', `invitations have expired unused: ${few(expired, maxNamed)}`, advice)];
}

function checkBraces(all: readonly LinkStatus[]): Finding[] {
  const names = all.filter(({ grant }) => JSON.stringify(grant).includes('{site}')).map(({ name }) => name);
  if (names.length === 0) return [];
  const advice =
    "If it is to stand for the site's name, store the grant with 'quorate links define-grant', and run 'quorate links grant SITE --named-grant NAME'.";
  return [warn('grants', `{site} is ordinary text in the grants of ${few(names, maxNamed)}`, advice)];
}

export const diagnoseSite = operation({
  name: 'links doctor',
  access: 'administration',
  isReading: true,
  summary: 'ask a site for its findings, with their reasons',
  input: { name: argument('<name>', 'the name of a site that is online', text), timeoutMs: timeout('30000') },
  run: (mesh, { name, ...options }, { signal }) => mesh.links.diagnose(name, { ...options, signal }),
  text(findings, _reader, { name }) {
    if (findings.length === 0) return `${paint.green(`${name} finds nothing wrong.`)}\n`;
    const note = `These are the words of ${name}. Commands for runs, agents and channels work here if they name the site. Run any other there.`;
    return `${findings.map(describeFinding).join('')}\n${paint.dim(note)}\n`;
  },
  outcome: (findings) => (findings.some(({ level }) => level === 'fail') ? 'failure' : undefined),
});
