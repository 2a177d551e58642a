/**
 * Finds another node while a client's own is silent. Silence alone cannot tell a hung node from a busy one or from a
 * bad link. So the client keeps its connection until another gateway has answered a new one, and its own has not.
 * A node that says that it is cut off from its quorum counts as silent.
 */
import { readable } from '../base/errors.ts';

/** A new connection, and its `ready` frame. */
export interface Scout {
  readonly socket: WebSocket;
  readonly ready: { readonly type?: string; readonly gateway?: string; readonly cutOff?: true };
  /** How far behind the client's address in the list it has dialled. */
  readonly ahead: number;
  readonly openedAt: number;
}

interface LookoutParts {
  readonly addresses: number;
  /** Undefined until the client's own node has answered. */
  readonly gateway?: string | undefined;
  readonly pulseMs: number;
  readonly dial: (ahead: number) => WebSocket | undefined;
  readonly onFound: (scout: Scout) => void;
}

/** In quarters of a pulse. Beats and not time are counted, so that a page that was frozen first reads what has arrived. */
const beats = { scout: 7, leave: 9, longestPause: 80 } as const;
/** Rounds become rarer, so that scouts do not keep a struggling mesh down. */
const isRound = (beat: number): boolean =>
  [beats.scout, beats.leave, 20, 40].includes(beat) || beat % beats.longestPause === 0;
/** Two rounds. Each scout counts towards the connections of its subject. */
const maxScouts = 4;

export class Lookout {
  readonly #parts: LookoutParts;
  readonly #timer: ReturnType<typeof setInterval>;
  #sockets: WebSocket[] = [];
  #found: Scout | undefined;
  #silentBeats = 0;
  #rounds = 0;
  #isCutOff = false;

  constructor(parts: LookoutParts) {
    this.#parts = parts;
    this.#timer = setInterval(() => this.#beat(), parts.pulseMs / 4);
  }

  /** Call it for each message. Only some say whether the node is cut off. */
  onHeard(isCutOff = this.#isCutOff): void {
    // Such a node has had its time already, so the next beat sends scouts.
    if (isCutOff) this.#silentBeats = Math.max(this.#silentBeats, beats.scout - 1);
    else this.#recall();
    this.#isCutOff = isCutOff;
  }

  #recall(): void {
    this.#silentBeats = 0;
    this.#found = undefined;
    for (const socket of this.#sockets.splice(0)) socket.close(1_000);
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#recall();
  }

  #beat(): void {
    const silent = ++this.#silentBeats;
    const found = this.#found;
    if (silent >= beats.leave && found?.socket.readyState === 1) {
      this.#sockets = this.#sockets.filter((socket) => socket !== found.socket);
      this.#parts.onFound(found);
    } else if (isRound(silent)) {
      // Behind a load balancer, the client's own address leads to other nodes too.
      this.#scout(0);
      this.#scout(1 + (this.#rounds++ % Math.max(1, this.#parts.addresses - 1)));
    }
  }

  #scout(ahead: number): void {
    const openedAt = Date.now();
    const socket = this.#parts.dial(ahead);
    if (socket === undefined) return;
    if (this.#sockets.push(socket) > maxScouts) this.#sockets.shift()?.close(1_000);
    const onFirst = ({ data }: { readonly data: string }): void => {
      const ready = readable(() => JSON.parse(data) as Scout['ready']);
      if (ready?.type !== 'ready' || ready.cutOff || !this.#sockets.includes(socket)) socket.close(1_000);
      else if (ready.gateway !== undefined && ready.gateway === this.#parts.gateway) this.onHeard(false);
      else this.#found = { socket, ready, ahead, openedAt };
    };
    socket.addEventListener('message', onFirst, { once: true });
    // Without a listener, the WebSocket of the package `ws` would throw.
    socket.addEventListener('error', () => undefined);
  }
}
