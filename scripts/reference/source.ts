/** Reads declarations and their comments. It only parses, because checking types would take many seconds. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ts } from '../docs/typescript.ts';

export const root = join(import.meta.dirname, '../..');
export const read = (file: string): string => readFileSync(join(root, file), 'utf8');
export const parse = (file: string): ts.SourceFile =>
  ts.createSourceFile(file, read(file), ts.ScriptTarget.Latest, true);

/** Returns the nodes of one kind at or below `node`, in the order of the source. */
export function findAll<Found extends ts.Node>(node: ts.Node, is: (node: ts.Node) => node is Found): Found[] {
  const found = is(node) ? [node] : [];
  node.forEachChild((child) => void found.push(...findAll(child, is)));
  return found;
}

export function fail(node: ts.Node, why: string): never {
  const file = node.getSourceFile();
  throw new Error(`${file.fileName}:${file.getLineAndCharacterOfPosition(node.getStart()).line + 1}: ${why}`);
}

/** Returns the top-level declaration with this name. */
export function declared(file: ts.SourceFile, name: string): ts.Node | undefined {
  return file.statements
    .flatMap((one): readonly ts.Node[] => (ts.isVariableStatement(one) ? one.declarationList.declarations : [one]))
    .find((one) => ts.getNameOfDeclaration(one as ts.Declaration)?.getText() === name);
}

export function declarationIn(path: string, name: string): ts.Node {
  const file = parse(path);
  return declared(file, name) ?? fail(file, `The reference needs ${name}, which is not declared here.`);
}

export interface Comment {
  /** Markdown, with each paragraph or list item on one line. */
  readonly text: string;
  readonly tags: Readonly<Record<string, string>>;
  /** A `//` comment above the node. In a list, it starts a section. */
  readonly heading: string | undefined;
}

const unwrapped = (text: string): string =>
  text
    .replace(/(?<=.)\n(?!\n|- ) */g, ' ')
    .replace(/^((?!- ).+)\n- /gm, '$1\n\n- ')
    .replace(/\{@link ([^}]+)\}/g, '`$1`');

/** Reads the comments before a node. The compiler attaches none to the members of a union, so this takes them apart. */
export function commentOf(node: ts.Node): Comment {
  const source = node.getSourceFile().text;
  const comments = (ts.getLeadingCommentRanges(source, node.pos) ?? []).map(({ pos, end }) => source.slice(pos, end));
  const doc = comments.findLast((comment) => comment.startsWith('/**')) ?? '';
  const [text = '', ...tagged] = doc
    .slice(3, -2)
    .replace(/^ *\* ?/gm, '')
    .split(/(?<=^|\s)@(?=[a-zA-Z]+\s)/);
  const tags = tagged.map((part) => {
    const [name = ''] = part.split(/\s/, 1);
    const body = part.slice(name.length).trim();
    return [name, name === 'example' ? body : unwrapped(body)];
  });
  const heading = comments.find((comment) => comment.startsWith('// '))?.slice(3);
  return { text: unwrapped(text.trim()), tags: Object.fromEntries(tags), heading };
}
