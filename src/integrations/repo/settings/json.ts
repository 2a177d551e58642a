/**
 * JSON with comments. The parser gives the positions for each edit. Its own `modify` is not used: that deletes the
 * comments next to a removed value, and reformats the lines around it.
 */
import { isDeepStrictEqual } from 'node:util';
import { createScanner, getNodeValue, type Node, type ParseError, parseTree, printParseErrorCode } from 'jsonc-parser';
import { type Fields, lineEndOf, type Path, type Range, type Syntax, spliced, withoutItem } from './syntax.ts';

/** Returns undefined if the text has no value. */
function treeOf(text: string, disallowComments = false): Node | undefined {
  const errors: ParseError[] = [];
  const root = parseTree(text, errors, { disallowComments, allowEmptyContent: true });
  const [first] = errors;
  if (first !== undefined) {
    const lines = text.slice(0, first.offset).split('\n');
    const name = printParseErrorCode(first.error);
    const isComma = /,\s*$/.test(text.slice(0, first.offset)) && /[\]}]/.test(text.charAt(first.offset));
    const words = isComma ? 'a comma before the closing bracket' : name.replace(/\B[A-Z]/g, ' $&').toLowerCase();
    const cause = name === 'InvalidCommentToken' ? 'a comment, which its agent does not accept' : words;
    throw new Error(`it is not valid JSON (line ${lines.length}, column ${(lines.at(-1) ?? '').length + 1}: ${cause})`);
  }
  if (root !== undefined && root.type !== 'object') throw new Error(`it holds a JSON ${root.type}, not an object`);
  return root;
}

/** Throws if the text has a comment. */
export const refuseComments = (text: string): void => void treeOf(text, true);

/** Returns the nodes from the root along the path, as far as they exist. Of two equal keys, the last one counts. */
function trail(node: Node, [name, ...rest]: Path): readonly Node[] {
  const next =
    node.type === 'array' && typeof name === 'number'
      ? node.children?.[name]
      : node.children?.findLast((one) => one.type === 'property' && one.children?.[0]?.value === name)?.children?.[1];
  return next === undefined ? [node] : [node, ...trail(next, rest)];
}

const endOf = (node: Node): number => node.offset + node.length;
const insideOf = (node: Node): Range => [node.offset + 1, endOf(node) - 1];

/** Returns the position of the first token from `position` on that is not a comment. */
function nextToken(text: string, position: number): number {
  const scanner = createScanner(text, true);
  scanner.setPosition(position);
  scanner.scan();
  return scanner.getTokenOffset();
}

const nested = (path: readonly string[], value: unknown): unknown =>
  path.reduceRight((inner, name) => (name === '' ? [inner] : { [name]: inner }), value);

export const json: Syntax = {
  read(text) {
    const root = treeOf(text);
    return root === undefined ? {} : (structuredClone(getNodeValue(root)) as Fields);
  },

  add(text, path, value) {
    const root = treeOf(text);
    const end = lineEndOf(text);
    if (root === undefined) {
      return { text: JSON.stringify(nested(path, value), undefined, 2).replaceAll('\n', end) + end + text };
    }
    const nodes = trail(root, path.slice(0, -1));
    const depth = nodes.length - 1;
    const container = nodes[depth] as Node;
    const indent = /^[ \t]+(?=")/m.exec(text)?.[0] ?? '  ';
    const outer = end + indent.repeat(depth);
    const key = container.type === 'array' ? '' : `${JSON.stringify(path[depth])}: `;
    const lines = `\n${key}${JSON.stringify(nested(path.slice(depth + 1), value), undefined, indent)}`;
    const item = lines.replaceAll('\n', outer + indent);
    const [from, to] = insideOf(container);
    const inside = text.slice(from, to);
    const last = container.children?.at(-1);
    const filled = { path: path.slice(0, depth), gap: inside.trim() === '' ? inside : '' };
    if (inside.trim() === '') return { text: spliced(text, [from, to], item + outer), filled };
    const at = from + inside.trimEnd().length;
    const longer = spliced(text, [at, at], item);
    return last === undefined ? { text: longer, filled } : { text: spliced(longer, [endOf(last), endOf(last)], ',') };
  },

  drop(text, path, kept) {
    const [container, node] = trail(treeOf(text) as Node, path).slice(-2) as [Node, Node];
    const item = node.parent?.type === 'property' ? node.parent : node;
    const items = container.children ?? [];
    const previous = items[items.indexOf(item) - 1];
    const before = previous === undefined ? container.offset : nextToken(text, endOf(previous));
    const left = withoutItem(text, [item.offset, endOf(item)], before, nextToken(text, endOf(item)));
    const [from, to] = insideOf(container);
    const inside: Range = [from, to - (text.length - left.length)];
    if (left.slice(...inside).trim() !== '') return left;
    const outer = path.slice(0, -1);
    const gap = kept.find((one) => isDeepStrictEqual(one.path, outer))?.gap;
    if (gap !== undefined) return spliced(left, inside, gap);
    return outer.length > 0 ? json.drop(left, outer, kept) : spliced(left, inside);
  },
};
