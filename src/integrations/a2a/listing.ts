/** Lists the tasks of an agent. The names and times of the logs are the index, so none has to be kept in step. */
import { type ListTasksRequest, type ListTasksResponse, Task, TaskState, taskStateToJSON } from '@a2a-js/sdk';
import { RequestMalformedError } from '@a2a-js/sdk/errors';
import { LRUCache } from 'lru-cache';
import { parseInstant } from '../../base/moments.ts';
import type { StreamStatus } from '../../index.ts';
import { type HasStreams, logPrefix, TaskLog, type TaskOwner } from './task-log.ts';

type PageCursor = Pick<StreamStatus, 'changedAt' | 'name'>;

const newestFirst = (a: PageCursor, b: PageCursor): number =>
  b.changedAt - a.changedAt || Number(a.name < b.name) - Number(a.name > b.name);

/** A page ends early at this many bytes of logs. */
const maxPageBytes = 32 * 2 ** 20;

export class Listing {
  readonly #mesh: HasStreams;
  /** The state of a log at an offset. Without it, each filter by state would read every log. */
  readonly #states = new LRUCache<string, string>({ max: 50_000 });

  constructor(mesh: HasStreams) {
    this.#mesh = mesh;
  }

  async list(owner: TaskOwner, request: ListTasksRequest): Promise<ListTasksResponse> {
    const { pageSize = 50, pageToken, historyLength, includeArtifacts } = request;
    if (!Number.isInteger(pageSize) || pageSize < 1 || pageSize > 100)
      throw new RequestMalformedError('pageSize must be a whole number from 1 to 100.');
    const last = pageToken ? cursorOf(pageToken) : undefined;
    const all = await this.#matching(owner, request);
    const rest = all.filter((log) => last === undefined || newestFirst(last, log) < 0).sort(newestFirst);
    let bytes = 0;
    const page = rest.slice(0, pageSize).filter((log, index) => {
      bytes += log.bytes;
      return bytes <= maxPageBytes || index === 0;
    });
    const folds = await Promise.all(page.map(({ name }) => new TaskLog(this.#mesh, name).catchUp()));
    const tasks = folds
      .filter(({ exists }) => exists)
      .map((task) => Task.fromJSON({ ...task.toJson(historyLength), ...(!includeArtifacts && { artifacts: [] }) }));
    const end = rest.length > page.length ? page.at(-1) : undefined;
    const nextPageToken = end === undefined ? '' : Buffer.from(`${end.changedAt} ${end.name}`).toString('base64url');
    return { tasks, nextPageToken, pageSize, totalSize: all.length };
  }

  async #matching(owner: TaskOwner, request: ListTasksRequest): Promise<StreamStatus[]> {
    const { contextId, status, statusTimestampAfter } = request;
    const since = statusTimestampAfter ? parseInstant(statusTimestampAfter) : 0;
    if (since === undefined) throw new RequestMalformedError('statusTimestampAfter must be a time in ISO 8601.');
    if (status === TaskState.UNRECOGNIZED)
      throw new RequestMalformedError('status must be a state, such as TASK_STATE_WORKING.');
    const logs: StreamStatus[] = [];
    for await (const log of this.#mesh.streams.list({ prefix: logPrefix(owner, contextId) }))
      if (log.changedAt >= since) logs.push(log);
    if (status === TaskState.TASK_STATE_UNSPECIFIED) return logs;
    const matching: StreamStatus[] = [];
    const unread = logs.values();
    const read = async (): Promise<void> => {
      for (const log of unread) if ((await this.#stateOf(log)) === taskStateToJSON(status)) matching.push(log);
    };
    await Promise.all(Array.from({ length: 16 }, read));
    return matching;
  }

  async #stateOf({ name, lastOffset }: StreamStatus): Promise<string> {
    const key = `${name} ${lastOffset}`;
    const state = this.#states.get(key) ?? `TASK_STATE_${(await new TaskLog(this.#mesh, name).catchUp()).state}`;
    this.#states.set(key, state);
    return state;
  }
}

function cursorOf(token: string): PageCursor {
  const [, time, name] = /^([\d.]+) ((?:quorate\/)?a2a\/.+)$/.exec(Buffer.from(token, 'base64url').toString()) ?? [];
  if (name === undefined) throw new RequestMalformedError('pageToken must be the nextPageToken of an earlier page.');
  return { changedAt: Number(time), name };
}
