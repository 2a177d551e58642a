import type { UseChatHelpers } from '@ai-sdk/react';
import type { UIMessage } from 'ai';
import { useEffect, useState } from 'react';

/** Loads the history and resumes the answer: at first, after a lost connection, and when a turn begins anywhere. */
export function useServerHistory<Message extends UIMessage>({
  status,
  setMessages,
  resumeStream,
}: UseChatHelpers<Message>): void {
  const [changes, setChanges] = useState(0);
  const [seen, setSeen] = useState(0);
  const isBusy = status === 'submitted' || status === 'streaming';

  useEffect(() => {
    let source: EventSource | undefined;
    function connect() {
      source?.close();
      // Over HTTP/1 a browser has six connections for all its tabs.
      source = document.hidden ? undefined : new EventSource('/api/chat?changes');
      source?.addEventListener('message', () => setChanges((count) => count + 1));
    }
    connect();
    document.addEventListener('visibilitychange', connect);
    // An EventSource gives up when a proxy answers with an error.
    const timer = setInterval(() => source?.readyState === EventSource.CLOSED && connect(), 3_000);
    return () => {
      clearInterval(timer);
      document.removeEventListener('visibilitychange', connect);
      source?.close();
    };
  }, []);

  useEffect(() => {
    if (isBusy || seen === changes) return;
    let isWanted = true;
    async function load() {
      const messages = await (await fetch('/api/chat?messages=50')).json();
      if (!isWanted) return;
      setMessages(messages);
      setSeen(changes);
      await resumeStream();
    }
    load().catch(() => setTimeout(() => setChanges((count) => count + 1), 1_000));
    return () => {
      isWanted = false;
    };
  }, [isBusy, changes, seen, setMessages, resumeStream]);
}
