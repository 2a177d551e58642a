'use client';
import { useChat } from '@ai-sdk/react';
import { getToolName, isToolUIPart, lastAssistantMessageIsCompleteWithApprovalResponses, type UIMessage } from 'ai';
import { useServerHistory } from './use-server-history';

type Message = UIMessage<{ from?: 'server'; pid?: number }>;

const ideas = ['Tell me a story', 'Book a room in Rome', 'Remind me in 5 seconds to pack'];
const outcomes: Record<string, string> = { 'output-available': 'done', 'output-denied': 'denied' };

export function Chat() {
  const chat = useChat<Message>({ sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithApprovalResponses });
  useServerHistory(chat);
  const { messages, status, error } = chat;
  const isBusy = status === 'submitted' || status === 'streaming';

  function show(part: Message['parts'][number], at: number) {
    if (part.type === 'text') return <p key={at}>{part.text}</p>;
    if (!isToolUIPart(part)) return null;
    const decide = (approved: boolean) => () => chat.addToolApprovalResponse({ id: part.approval!.id, approved });
    return (
      <div key={at} className="tool">
        <code>
          {getToolName(part)} {JSON.stringify(part.input)}
        </code>
        {part.state === 'approval-requested' ? (
          <>
            <button type="button" className="main" disabled={isBusy} onClick={decide(true)}>
              Approve
            </button>
            <button type="button" disabled={isBusy} onClick={decide(false)}>
              Deny
            </button>
          </>
        ) : (
          <small>{part.errorText ?? outcomes[part.state] ?? 'running'}</small>
        )}
      </div>
    );
  }

  return (
    <>
      <main aria-busy={isBusy}>
        <div role="log">
          {messages.map(({ id, role, parts, metadata }) => (
            <article key={id} className={metadata?.from ?? role}>
              {parts.map(show)}
              {metadata?.pid && <small className="pid">process {metadata.pid}</small>}
            </article>
          ))}
          {error && <p role="alert">{error.message}</p>}
        </div>
      </main>
      <nav>
        {ideas.map((text) => (
          <button type="button" key={text} disabled={isBusy} onClick={() => chat.sendMessage({ text })}>
            {text}
          </button>
        ))}
      </nav>
      <form action={(form) => void chat.sendMessage({ text: String(form.get('text')) })}>
        <input name="text" aria-label="Message" placeholder="Ask something" autoComplete="off" required />
        <button type="submit" className="main" disabled={isBusy}>
          Send
        </button>
        {isBusy ? (
          <button type="button" key="stop" onClick={() => fetch('/api/chat', { method: 'DELETE' })}>
            Stop
          </button>
        ) : (
          <button type="button" disabled={messages.length === 0} onClick={() => chat.regenerate()}>
            Regenerate
          </button>
        )}
      </form>
    </>
  );
}
