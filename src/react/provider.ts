/** Gives components one client. Rendering never connects, since a render may be discarded, or happen on a server. */
import {
  createContext,
  createElement,
  type ReactElement,
  type ReactNode,
  useCallback,
  useContext,
  useEffect,
  useInsertionEffect,
  useMemo,
  useRef,
  useState,
} from 'react';
import { QuorateError } from '../base/errors.ts';
import type { Client, ClientOptions, ClientPhase, ClientStatus } from '../client/client.ts';
import { connect } from '../client/connect.ts';
import { hasUserLeft } from '../client/tokens.ts';

/** The arguments of `connect`, or a client that you close yourself. */
export type QuorateProviderProps = { readonly children?: ReactNode } & (
  | (Omit<ClientOptions, 'token'> & {
      readonly url: string | readonly string[];
      /** As for `connect`, or null while nobody is signed in. A new function keeps the connection. */
      readonly token: ClientOptions['token'] | null;
      /**
       * Any id of who is signed in, or null or undefined for nobody. It makes `keepTrying` the default. Without this
       * property, a change of user shows only with the next token, so call `client.renew()`.
       */
      readonly user?: string | number | null | undefined;
      readonly client?: undefined;
    })
  | {
      readonly client: Client;
      readonly url?: undefined;
      readonly token?: undefined;
      readonly user?: undefined;
      readonly offlineMs?: undefined;
      readonly keepTrying?: undefined;
      readonly failFast?: undefined;
    }
);

const Context = createContext<(() => Client) | undefined>(undefined);

/**
 * Connects when a hook first needs it, and closes when it is unmounted.
 *
 * @remarks
 * When a user signs out or is replaced, her client is closed, and the children are mounted afresh. So nothing of hers
 * stays in their state, or is sent with the next token. Keep the state of your login above the provider. If you pass
 * `client`, pass a new one for the next user.
 *
 * @example
 * <QuorateProvider url="/" token={fetchToken} user={user}><App /></QuorateProvider>
 */
export function QuorateProvider(props: QuorateProviderProps): ReactElement {
  const { client, url = [], token, offlineMs, keepTrying = 'user' in props, failFast, children } = props;
  const user = token === null ? null : 'user' in props ? (props.user ?? null) : undefined;
  const [departures, onDeparture] = useDepartures(user);
  const latest = useRef<Exclude<ClientOptions['token'], string>>(() => '');
  useInsertionEffect(() => {
    if (typeof token === 'function') latest.current = token;
  });
  const urls = JSON.stringify(url);
  const fixed = typeof token === 'function' ? undefined : (token ?? '');
  const { open, close } = useMemo(() => {
    const source = user === null ? () => null : (fixed ?? (() => latest.current()));
    const make = (): Client => connect(JSON.parse(urls), { token: source, offlineMs, keepTrying, failFast });
    return lazily(client, make, onDeparture);
  }, [client, urls, fixed, offlineMs, keepTrying, failFast, user, departures, onDeparture]);
  // StrictMode and Activity undo the other kinds of effect, which would fail the calls that are under way.
  useInsertionEffect(() => close, [close]);
  return createElement(Context.Provider, { key: departures, value: open }, children);
}

/** Counts the users who have left: by a change of `user`, or by a call of the returned function. */
function useDepartures(user: unknown): [number, () => void] {
  const [seen, setSeen] = useState({ user, count: 0 });
  const hasChanged = !Object.is(user, seen.user);
  const count = seen.count + Number(hasChanged && seen.user !== null);
  if (hasChanged) setSeen({ user, count });
  return [count, useCallback(() => setSeen((last) => ({ ...last, count: last.count + 1 })), [])];
}

function lazily(given: Client | undefined, make: () => Client, onDeparture: () => void) {
  let client: Client | undefined;
  let unsubscribe: (() => void) | undefined;
  let isClosed = false;
  function close(): void {
    isClosed = true;
    unsubscribe?.();
    if (given === undefined) client?.close();
  }
  function open(): Client {
    client ??= given ?? make();
    unsubscribe ??= client.onStatus((_, error) => {
      const hadNobody = client?.phase === 'signed-out' && client.subject === undefined;
      if (hasUserLeft(error) && !hadNobody) onDeparture();
    });
    if (isClosed) close();
    return client;
  }
  return { open, close };
}

/** Returns a function that gives the client. Only effects and handlers may call it. */
export function useOpen(): () => Client {
  const open = useContext(Context);
  if (open !== undefined) return open;
  const text = "Quorate's hooks have no client here. Put a <QuorateProvider url={…} token={…}> above this component.";
  throw new QuorateError('INVALID_ARGUMENT', text);
}

export interface ClientView {
  /** Undefined on a server, and in the first render. */
  readonly client: Client | undefined;
  readonly phase: ClientPhase;
  readonly status: ClientStatus;
  /** Who the node says that the user is, once the client has connected. */
  readonly subject: string | undefined;
  /** Why the client is not connected. */
  readonly error: QuorateError | undefined;
}

const unopened: ClientView = {
  client: undefined,
  phase: 'connecting',
  status: 'connecting',
  subject: undefined,
  error: undefined,
};

/** Returns the provider's client, and renders again when its phase changes. */
export function useClient(): ClientView {
  const open = useOpen();
  const [seen, setSeen] = useState({ open, view: unopened });
  useEffect(() => {
    const client = open();
    const show = (): void => {
      const { phase, status, subject, error } = client;
      setSeen({ open, view: { client, phase, status, subject, error } });
    };
    show();
    return client.onStatus(show);
  }, [open]);
  return seen.open === open ? seen.view : unopened;
}
