/** Reads what `quorate repo` of earlier releases left in the settings of coding agents, in git, and in its records. */
import { isDeepStrictEqual } from 'node:util';

export interface EarlierEdit {
  readonly file: string;
  readonly isNew: boolean;
  readonly mode: number;
  readonly folder?: string;
  /** Appended text, or JSON items with the path of their container, and its whitespace if it was empty. */
  readonly added: readonly (string | { readonly path: string[]; readonly text: string; readonly gap?: string })[];
}

/** Returns how the file was before the edit. */
export function originFrom({ isNew, mode, folder, added }: EarlierEdit) {
  const items = added.filter((one) => typeof one !== 'string');
  const created = items.flatMap(({ path, text }) => {
    const [, key] = /^(".*"): (?:\{\}|\[\])$/.exec(text) ?? [];
    return key === undefined ? [] : [[...path, JSON.parse(key) as string]];
  });
  const empties = items.flatMap(({ path, gap }) =>
    gap === undefined || created.some((one) => isDeepStrictEqual(one, path)) ? [] : [{ path, gap }],
  );
  const extras = items.some(({ text }) => text === '"version": 1') ? [['version']] : [];
  return { isNew, mode, folder, empties, extras, wasEmpty: isNew };
}

/** The records also had entries of plain text, for TOML and for git. */
export const isOfSettings = ({ file }: { readonly file: string }): boolean => /\.(json|toml)$/.test(file);

/** Our table, as it was appended. */
const earlierTable =
  /^\[mcp_servers\.quorate\]\r?\nurl = "http:\/\/127\.0\.0\.1:\d+\/mcp\/codex\?in=.*"\r?\nhttp_headers = .*\r?\n/gm;

/** After a rename a second table was appended, and no parser reads that. */
export const withoutDoubledTables = (text: string): string =>
  (text.match(earlierTable)?.length ?? 0) > 1 ? text.replace(earlierTable, '') : text;

/** The pattern of our rules in git's `exclude`, which had no line to end them. */
export const endlessBlock =
  '^# quorate repo, for [\\w.-]+\\r?\\n(?:/\\.(?:claude/settings\\.local\\.json|codex/(?:hooks\\.json|config\\.toml)|gemini/settings\\.json|cursor/(?:hooks|mcp)\\.json|claude\\.json)\\r?\\n)*';
