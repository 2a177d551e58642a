/** Tools that keep agents from editing the same files. */
import * as v from 'valibot';
import { plainValue } from '../../../control/json.ts';
import type { ClaimStatus, TaskInfo } from '../../../index.ts';
import type { CodingSession } from '../../sessions/session.ts';
import { claimed, tool, waitSeconds } from '../../sessions/tool.ts';

const paths = v.pipe(
  v.array(v.string()),
  v.description("files or patterns from the root of the repository: 'src/auth/**'; or names: 'port:3000'"),
);

export const files = {
  who_works_here: tool({
    description: 'See which agents work on which files and tasks, and why.',
    input: {},
    isReadOnly: true,
    run: board,
  }),
  claim_files: tool({
    description: 'Call before you edit files: others then keep away from them. All or nothing.',
    input: {
      paths,
      purpose: v.pipe(v.string(), v.description('what you are doing, for others')),
      waitSeconds: waitSeconds('wait for others to finish'),
    },
    async run(session, { paths: wanted, purpose, waitSeconds: seconds = 0 }, signal) {
      await session.claim(wanted, purpose, seconds * 1_000, signal);
      return `You hold ${session.paths.join(', ')}. Edit, then call release_files.`;
    },
  }),
  release_files: tool({
    description: 'Call when you are done with files that you claimed.',
    input: { paths: v.optional(paths) },
    async run(session, { paths: done }) {
      const released = await session.release(done);
      const left = session.paths.length === 0 ? '' : ` You still hold ${session.paths.join(', ')}.`;
      return `Released ${released.join(', ') || 'nothing'}.${left}`;
    },
  }),
};

export async function board(session: CodingSession): Promise<string> {
  const [all, tasks] = await Promise.all([
    session.list<ClaimStatus>('claims'),
    session.list<TaskInfo>('tasks list', { queue: session.queue, state: 'running' }),
  ]);
  const claims = all
    .filter(({ paths: held }) => held.some((path) => session.checkout?.has(path) ?? true))
    .map((claim) => ({ ...claim, paths: session.shown(claim.paths) }));
  const own = [...session.paths, ...session.tasks.map(({ key }) => `task ${key}`)];
  const others = [
    ...claims.filter(({ owner }) => owner !== session.owner).map((claim) => claimed({ ...claim })),
    ...tasks.filter(({ key }) => !own.includes(`task ${key}`)).map(taken),
  ];
  const alone = 'Nobody else works here. Claim what you want to edit.';
  return `You hold ${own.join(', ') || 'nothing'}. ${others.join('; ') || alone}`;
}

const taken = ({ key, holder, note }: TaskInfo): string =>
  `${holder?.agent ?? 'Somebody'} works on task ${key}${note === undefined ? '' : ` (${plainValue(note)})`}`;
