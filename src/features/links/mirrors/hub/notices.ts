/** The one watch of a hub's node, which tells of changes to all mirrored maps and variables. */
import * as v from 'valibot';
import { integer } from '../../../../protocols/store/declare.ts';
import { type CommandClient, type Following, parseReply, unwrap } from '../../../../protocols/store/store.ts';
import { noticeSchema, noticesTopic } from '../rows/requests.ts';

/** How often the node polls, to detect a lost notice or a lost quorum. Either makes its listings stale. */
const checkMs = 30_000;

interface NoticeListener {
  onNotice(map: string, key: string): void;
  /** Anything may have changed. */
  onGap(): void;
  onError(error: unknown): void;
}

export function followNotices(client: CommandClient, { onNotice, onGap, onError }: NoticeListener): Following {
  let heard = -1;

  async function check(signal: AbortSignal): Promise<void> {
    const before = heard;
    const latest = parseReply(v.optional(integer), unwrap(await client.query({ kind: 'map.notices' }, { signal })));
    if (latest === undefined) unwrap(await client.submit({ kind: 'map.track', names: [] }, { signal }));
    else if (latest >= before && latest <= heard) return;
    heard = latest ?? 0;
    onGap();
  }

  return client.follow({
    topics: [noticesTopic],
    everyMs: checkMs,
    read: (signal) =>
      check(signal).catch((error: unknown) => {
        onGap();
        throw error;
      }),
    onEvent(payload) {
      const { number, name, key } = parseReply(noticeSchema, payload);
      if (number > heard + 1) onGap();
      else onNotice(name, key);
      heard = Math.max(heard, number);
    },
    onError,
  });
}
