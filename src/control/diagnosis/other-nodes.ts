/** Adds the findings of all other nodes to those of `quorate doctor`. Pure. */
import type { MeshFindings } from '../../base/reporting/activity.ts';
import { type Finding, ok, warn } from '../../base/reporting/finding.ts';
import { printable } from '../../base/reporting/printable.ts';
import { few, plural } from '../text.ts';

const maxNamed = 10;

/** The checks whose numbers are a node's own. Their findings are the same only if the numbers are. */
const ofOneNode = /^(failures|retries|disk|event loop|load|stopping|(home )?validator|part .*)$/;

/** Nodes that see one problem of the mesh count and time it a little differently. */
const problemOf = ({ check, level, found }: Finding): string =>
  `${check} ${level} ${ofOneNode.test(check) ? found : found.replace(/(?<!\S)\d[\d.,]*/g, '#')}`;

/** Returns each problem once, with the nodes that have it. It leaves out problems of the mesh that are `known` here. */
export function ofOtherNodes(
  { nodes, silent }: MeshFindings,
  known: readonly Finding[],
  nameOf: (node: string) => string,
): Finding[] {
  const shared = new Set(known.filter(({ check }) => !ofOneNode.test(check)).map(problemOf));
  const isInHomeReport = ({ found }: Finding): boolean =>
    known.some((one) => one.check === 'homes' && one.found === found);
  const problems = new Map<string, { readonly finding: Finding; readonly names: string[] }>();
  for (const { node, findings } of nodes) {
    for (const finding of findings) {
      const key = problemOf(finding);
      if (shared.has(key) || isInHomeReport(finding)) continue;
      problems.set(key, { finding, names: [...(problems.get(key)?.names ?? []), nameOf(node)] });
    }
  }
  const merged = Array.from(
    problems.values(),
    ({ finding, names }): Finding => ({
      ...finding,
      check: printable(finding.check),
      found: printable(`on ${few(names.sort(), maxNamed)}: ${finding.found}`),
      ...(finding.advice !== undefined && { advice: printable(finding.advice) }),
    }),
  );
  if (silent.length > 0) {
    const names = silent.map(({ node, why }) => `${nameOf(node)} (${why})`);
    const advice = "Their problems are missing here. Run 'quorate doctor' on their machines, or see: quorate members";
    return [...merged, warn('nodes', printable(`no answer from ${few(names, maxNamed)}`), advice)];
  }
  return nodes.length === 0 ? [] : [...merged, ok('nodes', `${plural(nodes.length, 'other node')} answered`)];
}
