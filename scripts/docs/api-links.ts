/** A page links a name to its source file, which works in the repository. On the site, it leads to the API instead. */
import { type DocumentReflection, type Reflection, ReflectionKind } from 'typedoc';

/** Several entry points may export one name, so the page's link says which is meant. */
export type Declarations = ReadonlyMap<Reflection, string>;

function find(declarations: Declarations, name: string, file: string): Reflection | undefined {
  const [first, ...members] = name.replace('()', '').split('.');
  const named = [...declarations.keys()].filter(
    (one) => one.name === first && one.kindOf([ReflectionKind.SomeExport, ReflectionKind.Module]),
  );
  const found = named.find((one) => declarations.get(one) === file) ?? named[0];
  return members.length === 0 ? found : found?.getChildByName(members);
}

/** Returns the names that the API does not have. */
export function linkToApi({ content, project }: DocumentReflection, declarations: Declarations): string[] {
  const unknown: string[] = [];
  for (let at = content.length - 5; at >= 0; at--) {
    const [before, code, middle, link, after] = content.slice(at, at + 5);
    if (!before?.text.endsWith('[') || code?.kind !== 'code' || middle?.text !== '](') continue;
    if (link?.kind !== 'relative-link' || link.target === undefined || after === undefined) continue;
    const name = code.text.slice(1, -1);
    if (!/\bsrc\/.*\.tsx?$/.test(link.text) || /\.tsx?$/.test(name)) continue;
    const target = find(declarations, name, project.files.resolvePath(link.target) ?? '');
    if (target === undefined) {
      unknown.push(name);
      continue;
    }
    [before.text, after.text] = [before.text.slice(0, -1), after.text.slice(1)];
    content.splice(at + 1, 3, { kind: 'inline-tag', tag: '@linkcode', text: name, target });
  }
  return unknown;
}
