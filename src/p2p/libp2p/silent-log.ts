import type { Logger } from '@libp2p/interface';

/** Libp2p would format log lines for every frame. Errors reach `onError` and the `refused` event. */
export const silent: Logger = Object.assign(() => undefined, {
  error: () => undefined,
  trace: () => undefined,
  enabled: false,
  newScope: () => silent,
});
