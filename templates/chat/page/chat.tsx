/** @jsxImportSource react */
import { useChat } from '@ai-sdk/react';
import { isToolUIPart, lastAssistantMessageIsCompleteWithApprovalResponses, type UIMessage } from 'ai';
import { useChatHistory, useChatTransport, useClient } from 'quorate/react';
import { Attachment } from './attachment.tsx';
import { Composer } from './composer.tsx';
import { Tool } from './tool.tsx';

type Message = UIMessage<{ pid?: number }>;

const ideas = ['Tell me a story', 'Book a room in Rome', 'Plan a trip to Rome'];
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
  const isBusy = history.isAnswering;
  const canSend = history.isLoaded && client.phase !== 'refused';
  const error = client.error ?? chat.error ?? history.error;

  function show(part: Message['parts'][number], index: number) {
    if (part.type === 'text') return <p key={index}>{part.text}</p>;
    if (part.type === 'file') return <Attachment key={index} file={part} />;
    if (!isToolUIPart(part)) return null;
    return (
      <Tool
        key={index}
        part={part}
        subAgent={history.subAgents.find(({ toolCallId }) => toolCallId === part.toolCallId)}
        onDecideCall={isBusy ? undefined : (id, approved) => chat.addToolApprovalResponse({ id, approved })}
        onDecideQuestion={(id, approved) => transport.approve(id, approved).catch((error) => alert(error.message))}
      />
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
          <button type="button" key={text} disabled={!canSend || isBusy} onClick={() => chat.sendMessage({ text })}>
            {text}
          </button>
        ))}
      </div>
      <Composer onSend={canSend ? chat.sendMessage : undefined} onStop={isBusy ? chat.stop : undefined} />
    </section>
  );
}
