// Events are uploaded in batches: when 100 have come, or 5 seconds after the first.
import { defineAgent } from 'quorate';

const size = 100;
const delayMs = 5_000;

export const batcher = defineAgent({
  name: 'batcher',
  state: { events: [] as unknown[] },
  eager: true, // Events that arrive together share a commit.
  actions: {
    add({ state, send, key }, event: unknown) {
      const count = state.events.push(event);
      // A message commits with the state, so an event is in exactly one of the two.
      if (count >= size) send<Uploader>('uploader', key).upload(state.events.splice(0));
      // `replace` drops the timer of an earlier batch that filled up in time.
      else if (count === 1) send(batcher, key).flush(undefined, { delayMs, replace: true });
    },
    flush({ state, send, key }) {
      if (state.events.length > 0) send<Uploader>('uploader', key).upload(state.events.splice(0));
    },
  },
});

type Uploader = ReturnType<typeof uploaderWith>;

/** The uploader is an agent of its own, so that a slow upload does not hold up new events. */
export const uploaderWith = (upload: (events: unknown[], idempotencyKey: string) => Promise<void>) =>
  defineAgent({
    name: 'uploader',
    actions: {
      upload: ({ flow }, events: unknown[]) =>
        flow.step('upload', ({ key }) => upload(events, key), { retries: 10, timeoutMs: 30_000 }),
    },
  });
