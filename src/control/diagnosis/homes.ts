/** The check of other homes in `quorate doctor`. Health names only the worst problem, and doctor each. */
import { type Finding, ok, warn } from '../../base/reporting/finding.ts';
import type { Mesh } from '../../node/mesh.ts';
import { few, plural } from '../text.ts';

const check = 'homes';
const maxListed = 20;

export function checkHomes({ homes }: Pick<Mesh, 'homes'>): Finding[] {
  const [root, ...all] = homes.list();
  const others = all.filter(({ isOwn }) => !isOwn);
  // A site that is cut off cannot tell how the others are.
  if (others.length === 0 || (root?.state === 'absent' && all.some(({ isOwn, isEdge }) => isOwn && isEdge))) return [];
  const { offline = [], failing = [] } = Object.groupBy(
    others.flatMap(({ name, findings }) => findings.map((finding) => ({ name, ...finding }))),
    (finding) => (finding.check === 'offline' ? 'offline' : 'failing'),
  );
  const findings: Finding[] = failing
    .sort((a, b) => Number(b.level === 'fail') - Number(a.level === 'fail'))
    .slice(0, maxListed)
    .map(({ name, ...finding }) => ({ ...finding, check, found: `in the home '${name}', ${finding.found}` }));
  if (failing.length > maxListed)
    findings.push(warn(check, plural(failing.length - maxListed, 'more problem'), "'quorate homes' lists all."));
  const [firstOffline] = offline;
  if (firstOffline !== undefined) {
    const names = offline.map(({ name }) => name);
    findings.push(warn('offline', `homes that are offline: ${few(names, maxListed)}`, `${firstOffline.advice}`));
  }
  return findings.length > 0 ? findings : [ok(check, `${plural(others.length, 'other home')}, without a problem`)];
}
