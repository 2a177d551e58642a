/**
 * The limits, from constants and properties whose comment has `@limit GROUP`. `Bytes` or `Ms` in the name gives the
 * unit. The value is arithmetic on numbers and other constants of its file, or else it must be exported. A `Cap` in the
 * same file, whose `most` names the constant, adds its advice.
 */
import { globSync } from 'node:fs';
import { join, sep } from 'node:path';
import { pathToFileURL } from 'node:url';
import { byteSize, duration } from '../../src/base/reporting/figures.ts';
import { ts } from '../docs/typescript.ts';
import { contents, list, number } from './markdown.ts';
import { commentOf, declared, fail, findAll, parse, read, root } from './source.ts';

const groups = [
  'Values',
  'Agents',
  'Calls',
  'Tasks',
  'Workflows',
  'Schedules',
  'Streams',
  'Documents',
  'Coordination',
  'Settings',
  'Clients and HTTP',
  'Links',
  'Nodes',
  'Storage',
];

const operators: Readonly<Record<string, (a: number, b: number) => number>> = {
  '+': (a, b) => a + b,
  '-': (a, b) => a - b,
  '*': (a, b) => a * b,
  '/': (a, b) => a / b,
  '**': (a, b) => a ** b,
  '<<': (a, b) => a << b,
};

type Constant = ts.VariableDeclaration | ts.PropertyAssignment;
const isConstant = (node: ts.Node): node is Constant => ts.isVariableDeclaration(node) || ts.isPropertyAssignment(node);
const commentOn = (node: Constant) => commentOf(ts.isVariableDeclaration(node) ? node.parent.parent : node);

/** Returns NaN for anything but arithmetic. */
function computed(node: ts.Node | undefined): number {
  if (node === undefined) return Number.NaN;
  if (isConstant(node)) return computed(node.initializer);
  if (ts.isNumericLiteral(node)) return Number(node.text);
  if (ts.isParenthesizedExpression(node)) return computed(node.expression);
  if (ts.isIdentifier(node)) return computed(declared(node.getSourceFile(), node.text));
  if (!ts.isBinaryExpression(node)) return Number.NaN;
  return operators[node.operatorToken.getText()]?.(computed(node.left), computed(node.right)) ?? Number.NaN;
}

async function exported(node: ts.Node): Promise<unknown> {
  if (ts.isSourceFile(node)) return import(pathToFileURL(join(root, node.fileName)).href);
  const outer = await exported(node.parent);
  return isConstant(node) ? Object(outer)[node.name.getText()] : outer;
}

/** Returns what the page says about the warning for a constant, or '' if health has none. */
function warningOf(constant: Constant): string {
  for (const literal of findAll(constant.getSourceFile(), ts.isObjectLiteralExpression)) {
    const field = (name: string): ts.Expression | undefined =>
      literal.properties.filter(ts.isPropertyAssignment).find((one) => one.name.getText() === name)?.initializer;
    const given = field('advice');
    if (given === undefined || field('most')?.getText().split('.').at(-1) !== constant.name.getText()) continue;
    const named = ts.isIdentifier(given) ? declared(given.getSourceFile(), given.text) : undefined;
    const advice = named !== undefined && isConstant(named) ? named.initializer : given;
    if (advice === undefined || !ts.isStringLiteralLike(advice)) fail(given, 'The advice of a cap must be plain text.');
    return ` *Health warns at 80 %.* ${advice.text.replace(/'(quorate [^']+)'/g, '`$1`')}`;
  }
  return '';
}

async function limitOf(constant: Constant): Promise<{ group: string; line: string }> {
  const { text, tags } = commentOn(constant);
  const [group = '', name] = [tags['limit'], constant.name.getText()];
  if (!groups.includes(group)) fail(constant, `@limit must name one of ${groups.join(', ')}.`);
  const value = computed(constant) || (await exported(constant));
  if (typeof value !== 'number') fail(constant, `The value of ${name} cannot be computed. Export it.`);
  const format = /bytes/i.test(name) ? byteSize : /Ms(?![a-z])/.test(name) ? duration : number;
  return { group, line: `**${format(value)}**: ${text.replace(/\n(?=.)/g, '\n  ')}${warningOf(constant)}` };
}

function taggedIn(path: string): Constant[] {
  const count = read(path).match(/@limit\b/g)?.length;
  if (count === undefined) return [];
  const file = parse(path);
  const tagged = findAll(file, isConstant).filter((constant) => 'limit' in commentOn(constant).tags);
  return tagged.length === count ? tagged : fail(file, 'A @limit in this file is not on a constant or its property.');
}

export async function limits(): Promise<string[]> {
  const paths = globSync('src/**/*.ts', { cwd: root }).map((path) => path.replaceAll(sep, '/'));
  const all = await Promise.all(paths.sort().flatMap(taggedIn).map(limitOf));
  return [
    '# Limits',
    'Sizes count a value as it is encoded, which is a few bytes more than its text. You can change only the limits that name an option. The number of stored tasks, runs, map entries and agent states is limited only by the quota (docs/operations/storage.md).',
    'Where health warns, `mesh.health()` and `quorate doctor` have the finding `limits`, and the node stays ready.',
    contents(groups),
    ...groups.flatMap((name) => [
      `## ${name}`,
      list(all.filter(({ group }) => group === name).map(({ line }) => line)),
    ]),
  ];
}
