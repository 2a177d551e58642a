/** The link checks of `quorate doctor`. Why a site has no link, or that a copy was refused, is told by `mesh.health()`. */
import { messageOf } from '../../../base/errors.ts';
import { type Finding, ok, warn } from '../../../base/reporting/finding.ts';
import { countLinks, fleetInWords } from '../../../base/reporting/link-counts.ts';
import { few, plural } from '../../../control/text.ts';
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
  return links.site === undefined ? checkFleet(all) : all.map(checkUplink);
}

function checkUplink({ state, version, backlog, problem = 'it is connecting' }: LinkStatus): Finding {
  const waiting = `${plural(backlog.outgoing, 'message')} to send`;
  if (state === 'online') return ok('link', `connected to the hub, which runs quorate ${version}; ${waiting}`);
  return warn('link', `not connected to the hub, with ${waiting}: ${problem}`, 'This site keeps working and retrying.');
}

function checkFleet(all: readonly LinkStatus[]): Finding[] {
  const fleet = ok('fleet', fleetInWords(countLinks(all)));
  const expired = all.filter(({ state }) => state === 'expired').map(({ name }) => name);
  if (expired.length === 0) return [fleet];
  const advice = "Invite each again with 'quorate invite NAME', or remove it with 'quorate homes forget NAME'.";
  return [fleet, warn('invitation', `invitations have expired unused: ${few(expired, maxNamed)}`, advice)];
}
