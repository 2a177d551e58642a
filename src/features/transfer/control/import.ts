/** The operation `import`, which takes one portion of lines. */
import * as v from 'valibot';
import { hasStoreLimits } from '../../../base/access/grant.ts';
import { keepNewest } from '../../../base/collections/maps.ts';
import { notGranted } from '../../../control/access/guard.ts';
import type { CommandGroup } from '../../../control/command-group.ts';
import { argument, flag, json, type Kind, milliseconds, option, text } from '../../../control/field.ts';
import { attributed } from '../../../control/logged.ts';
import { operation } from '../../../control/operation.ts';
import * as replies from '../../../control/replies.ts';
import type { Mesh } from '../../../node/mesh.ts';
import { counts } from '../import/report.ts';
import type { Importer } from './import-data.ts';

const lines: Kind<readonly (string | object)[]> = { schema: v.array(v.any(), 'must be a list'), parse: json.parse };

const problem = v.object({
  line: replies.whole,
  name: v.optional(replies.text),
  reason: v.picklist(['invalid', 'incomplete', 'changed', 'busy', 'refused', 'erased']),
  message: replies.text,
});
const loss = v.object({
  line: replies.whole,
  name: replies.text,
  state: v.boolean(),
  input: v.boolean(),
  lists: replies.list(replies.text),
  alarms: replies.list(replies.text),
});
const report = v.object({
  ...v.entriesFromList(counts, replies.whole),
  losses: replies.list(loss),
  problems: replies.list(problem),
});

/** The latest imports through each node. One that is forgotten only gets a second entry in the operations log. */
const recentImports = new WeakMap<Mesh, Map<string, Importer['log']>>();
const maxRecent = 100;

function logOf(mesh: Mesh, key: string): Importer['log'] {
  const recent = recentImports.getOrInsertComputed(mesh, () => new Map());
  const log = recent.get(key) ?? {};
  keepNewest(recent, key, log, maxRecent);
  return log;
}

const importing = operation({
  name: 'import',
  summary: 'write the lines of an export into the mesh',
  access: {
    needs: () => [{ verb: 'manage', resource: 'agents', name: undefined }],
    help: '`manage` on some `agents`, and on what each line names. An agent also needs `serve`',
  },
  reply: replies.named('ImportReport', report),
  input: {
    lines: argument('<lines>', 'the lines of an export, as objects or as text', lines),
    importId: option('--import-id <id>', 'requests with the same id share one entry in the operations log', text),
    dryRun: option('--dry-run', 'say what would happen, and change nothing', flag),
    force: option('--force', 'also replace what has changed since the export, or since an earlier import', flag),
    waitMs: option(
      '--wait <ms>',
      'how long to wait for an agent in the middle of an action (default 5000)',
      milliseconds,
    ),
  },
  async run(mesh, { lines: given, importId, ...options }, { signal, client, operator: by, reason }) {
    if (client !== undefined && hasStoreLimits(client))
      throw notGranted('A token with storedBytes or openWork cannot import, because each line says who pays for it.');
    const { importFor } = await import('./import-data.ts');
    const log = importId === undefined ? {} : logOf(mesh, JSON.stringify([importId, by, reason]));
    return importFor(mesh, given, { ...options, by, reason, signal }, { client, log });
  },
});

export const imports: CommandGroup = {
  name: importing.name,
  summary: importing.summary,
  section: 'work',
  operations: [attributed(importing)],
};
