/** The metrics, from the table that a node exports them by. */
import { type Figure, figures } from '../../src/node/telemetry/figures.ts';
import { ts } from '../docs/typescript.ts';
import { code, list, sentence } from './markdown.ts';
import { commentOf, declarationIn, declared, fail, findAll } from './source.ts';

const suffixes: Readonly<Record<string, string>> = { s: '_seconds', By: '_bytes', counter: '_total' };

/** Labels are the quoted keys in the code that reads a metric, and in the functions of its file that it calls. */
function labelsIn(node: ts.Node | undefined): string[] {
  if (node === undefined) return [];
  const own = findAll(node, ts.isPropertyAssignment).flatMap(({ name }) => (ts.isStringLiteral(name) ? name.text : []));
  const called = findAll(node, ts.isCallExpression).map((call) =>
    declared(node.getSourceFile(), call.expression.getText()),
  );
  return [...own, ...called.flatMap(labelsIn)];
}

function entry({ name, kind, unit, description }: Figure, node: ts.Node): string[] {
  const [{ heading }, labels] = [commentOf(node), labelsIn(node)];
  return [
    heading === undefined ? '' : `## ${heading}`,
    `### ${name}`,
    sentence(description),
    list([
      `**Type:** ${kind}`,
      `**Unit:** ${suffixes[unit]?.slice(1) ?? code(unit)}`,
      `**Prometheus:** ${code(name.replaceAll('.', '_') + (suffixes[unit] ?? '') + (suffixes[kind] ?? ''))}`,
      ...(labels.length === 0 ? [] : [`**Labels:** ${labels.map(code).join(', ')}`]),
    ]),
  ];
}

export function metrics(): string[] {
  const table = declarationIn('src/node/telemetry/figures.ts', 'figures');
  const [rows] = findAll(table, ts.isArrayLiteralExpression);
  return [
    '# Metrics',
    commentOf(table.parent.parent).text,
    ...figures.flatMap((figure, at) => entry(figure, rows?.elements[at] ?? fail(table, 'List each metric by itself.'))),
  ];
}
