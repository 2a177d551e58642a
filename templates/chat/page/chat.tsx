/** @jsxImportSource react */
import { useChat } from '@ai-sdk/react';
import { getToolName, isToolUIPart, lastAssistantMessageIsCompleteWithApprovalResponses, type UIMessage } from 'ai';
import { useChatHistory, useChatTransport, useClient } from 'quorate/react';
import { Attachment } from './attachment.tsx';
import { Composer } from './composer.tsx';

type Message = UIMessage<{ pid?: number }>;

const ideas = ['Tell me a story', 'Book a room in Rome'];
const outcomes: Record<string, string> = { 'output-available': 'Done', 'output-denied': 'Denied' };
const waits = { budget: 'The budget is spent', 'rate-limit': 'The model is busy', unavailable: 'The model has failed' };

export function Chat({ user, chatKey }: { user: string; chatKey: string }) {
  const transport = useChatTransport('chat', chatKey);
  const chat = useChat<Message>({
    id: transport.id,
    transport,
    sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithApprovalResponses,
  });
  const history = useChatHistory(chat, transport, { last: 100 });
  const client = useClient();
  const isConnecting = client.phase === 'connecting';
  const isBusy = chat.status === 'submitted' || chat.status === 'streaming';
  const canSend = history.isLoaded && !isBusy && client.phase !== 'refused';
  const error = client.error ?? chat.error ?? history.error;

  function show(part: Message['parts'][number], index: number) {
    if (part.type === 'text') return <p key={index}>{part.text}</p>;
    if (part.type === 'file') return <Attachment key={index} file={part} />;
    if (!isToolUIPart(part)) return null;
    const decide = (approved: boolean) => {
      chat.addToolApprovalResponse({ id: part.approval!.id, approved });
    };
    return (
      <div key={index} className="tool">
        <code>
          {getToolName(part)} {JSON.stringify(part.input)}
        </code>
        {part.state === 'approval-requested' ? (
          <>
            <button type="button" className="primary" disabled={isBusy} onClick={() => decide(true)}>
              Approve
            </button>
            <button type="button" disabled={isBusy} onClick={() => decide(false)}>
              Deny
            </button>
          </>
        ) : (
          <small>{part.errorText ?? outcomes[part.state] ?? 'Running'}</small>
        )}
      </div>
    );
  }

  return (
    <section>
      <main aria-busy={isBusy}>
        <div role="log">
          {chat.messages.map(({ id, role, parts, metadata }) => (
            <article key={id} className={role}>
              {parts.map(show)}
              {metadata?.pid && <small>Written by process {metadata.pid}</small>}
            </article>
          ))}
        </div>
        {history.isLoaded && chat.messages.length === 0 && <p className="hint">Hello, {user}. Where to?</p>}
      </main>
      {isConnecting ? <small role="status">Connecting…</small> : error && <p role="alert">{error.message}</p>}
      {history.wait && (
        <small role="status">
          {waits[history.wait.reason]}. Trying again at {new Date(history.wait.until).toLocaleTimeString()}.
        </small>
      )}
      <div className="ideas">
        {ideas.map((text) => (
          <button type="button" key={text} disabled={!canSend} onClick={() => chat.sendMessage({ text })}>
            {text}
          </button>
        ))}
      </div>
      <Composer onSend={canSend ? chat.sendMessage : undefined} onStop={isBusy ? chat.stop : undefined} />
    </section>
  );
}
