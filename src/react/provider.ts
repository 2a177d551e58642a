/** Gives components one client. Rendering never connects, since a render may be discarded, or happen on a server. */
import {
  createContext,
  createElement,
  type ReactElement,
  type ReactNode,
  useContext,
  useEffect,
  useInsertionEffect,
  useMemo,
  useRef,
  useState,
} from 'react';
import { QuorateError } from '../base/errors.ts';
import type { Client, ClientOptions, ClientStatus } from '../client/client.ts';
import { connect } from '../client/connect.ts';

/** The arguments of `connect`, or a client that you close yourself. */
export type QuorateProviderProps = { readonly children?: ReactNode } & (
  | (ClientOptions & { readonly url: string | readonly string[]; readonly client?: undefined })
  | { readonly client: Client; readonly url?: undefined; readonly token?: undefined; readonly offlineMs?: undefined }
);

const Context = createContext<(() => Client) | undefined>(undefined);

/**
 * Connects when a hook first needs it, and closes when it is unmounted. A new `token` function keeps the connection, so
 * give the provider the user as its `key`.
 *
 * @example
 * <QuorateProvider key={user} url="/" token={fetchToken}><App /></QuorateProvider>
 */
export function QuorateProvider({ client, url = [], token, offlineMs, children }: QuorateProviderProps): ReactElement {
  const latest = useRef(() => '' as string | Promise<string>);
  useInsertionEffect(() => {
    if (typeof token === 'function') latest.current = token;
  });
  const urls = JSON.stringify(url);
  const fixed = typeof token === 'function' ? undefined : (token ?? '');
  const { open, close } = useMemo(() => {
    let own: Client | undefined;
    let isClosed = false;
    return {
      open(): Client {
        if (client !== undefined) return client;
        own ??= connect(JSON.parse(urls), { token: fixed ?? (() => latest.current()), offlineMs });
        if (isClosed) own.close();
        return own;
      },
      close(): void {
        isClosed = true;
        own?.close();
      },
    };
  }, [client, urls, fixed, offlineMs]);
  // StrictMode and Activity undo the other kinds of effect, which would fail the calls that are under way.
  useInsertionEffect(() => close, [close]);
  return createElement(Context.Provider, { value: open }, children);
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
  readonly status: ClientStatus;
  /** Why the client is not connected. */
  readonly error: QuorateError | undefined;
}

const unopened: ClientView = { client: undefined, status: 'connecting', error: undefined };

/** Returns the provider's client, and renders again when its status changes. */
export function useClient(): ClientView {
  const open = useOpen();
  const [seen, setSeen] = useState({ open, view: unopened });
  useEffect(() => {
    const client = open();
    const show = (): void => setSeen({ open, view: { client, status: client.status, error: client.error } });
    show();
    return client.onStatus(show);
  }, [open]);
  return seen.open === open ? seen.view : unopened;
}
