/** @jsxImportSource react */
// The page is a client. Its token lets it use one chat, and nothing else in the mesh.
import { useChat } from '@ai-sdk/react';
import type { UIMessage } from 'ai';
import { QuorateProvider, useChatHistory, useChatTransport, useClient } from 'quorate/react';
import { StrictMode, useEffect, useState } from 'react';
import { createRoot } from 'react-dom/client';

async function get(path: string): Promise<Response> {
  const response = await fetch(path);
  if (!response.ok) throw new Error(await response.text());
  return response;
}
const token = async () => (await get('/token')).text();
const session = async (): Promise<{ user?: string; pid: number }> => (await get('/session')).json();

function Chat({ user }: { user: string }) {
  const transport = useChatTransport('chat', user);
  const chat = useChat<UIMessage<{ pid: number }>>({ id: transport.id, transport });
  const history = useChatHistory(chat, transport);
  const [text, setText] = useState('');
  const isBusy = chat.status === 'submitted' || chat.status === 'streaming';
  const error = chat.error ?? history.error;

  return (
    <>
      <main aria-busy={isBusy}>
        <ol aria-live="polite">
          {chat.messages.map(({ id, role, parts, metadata }) => (
            <li key={id} className="turn">
              <p className={role === 'user' ? 'question' : 'answer'}>
                {parts.map((part) => (part.type === 'text' ? part.text : '')).join('')}
              </p>
              {metadata && <small>Written by process {metadata.pid}</small>}
            </li>
          ))}
          {error && <li role="alert">{error.message}</li>}
        </ol>
      </main>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          setText('');
          void chat.sendMessage({ text });
        }}
      >
        <input
          aria-label="Your question"
          placeholder="Your question"
          required
          value={text}
          onChange={({ target }) => setText(target.value)}
        />
        <button id="send" type="submit" disabled={isBusy || !history.isLoaded}>
          Send
        </button>
        <button
          type="button"
          disabled={chat.messages.length === 0}
          onClick={() => (isBusy ? chat.stop() : chat.regenerate())}
        >
          {isBusy ? 'Stop' : 'Regenerate'}
        </button>
      </form>
    </>
  );
}

/** For the demonstration: names the process that has this page's WebSocket. */
function Connection() {
  const connection = useClient();
  const [pid, setPid] = useState<number>();
  useEffect(() => {
    setPid(undefined);
    if (connection.status === 'connected') session().then((now) => setPid(now.pid), console.warn);
  }, [connection]);
  return (
    <small role="status">
      {pid ? `Connected to process ${pid}. During an answer, try: kill -9 ${pid}` : 'Not connected'}
    </small>
  );
}

/** A STAND-IN FOR YOUR LOGIN: see login.ts. */
function signIn(name: string): void {
  // biome-ignore lint/suspicious/noDocumentCookie: a real login sets its cookie on the server.
  document.cookie = `demo-user=${name}; SameSite=Strict`;
  location.reload();
}

const { user } = await session();
createRoot(document.getElementById('app') as HTMLElement).render(
  <StrictMode>
    <header>
      <h1>A chat that survives</h1>
      <small>Stand-in for a login:</small>
      {['ada', 'bob'].map((name) => (
        <button type="button" key={name} aria-pressed={name === user} onClick={() => signIn(name)}>
          {name}
        </button>
      ))}
    </header>
    {user === undefined ? (
      <p>Choose who you are. Each user has a chat of their own.</p>
    ) : (
      <QuorateProvider url="/" token={token}>
        <Connection />
        <Chat user={user} />
      </QuorateProvider>
    )}
  </StrictMode>,
);
