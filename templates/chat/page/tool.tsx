/** @jsxImportSource react */
// A call of a tool. It can wait for the user in two ways: before it runs, or when its sub-agent has a question.
import { type DynamicToolUIPart, getToolName, type ToolUIPart } from 'ai';
import type { SubAgentStatus } from 'quorate/react';

const outcomes: Record<string, string> = { 'output-available': 'Done', 'output-denied': 'Denied' };

type Decide = (id: string, approved: boolean) => unknown;

interface Props {
  part: ToolUIPart | DynamicToolUIPart;
  subAgent: SubAgentStatus | undefined;
  onDecideCall: Decide | undefined;
  onDecideQuestion: Decide;
}

export function Tool({ part, subAgent, onDecideCall, onDecideQuestion }: Props) {
  return (
    <div className="tool">
      <code>
        {getToolName(part)} {JSON.stringify(part.input)}
      </code>
      {part.state === 'approval-requested' ? (
        <Choice id={part.approval.id} onDecide={onDecideCall} />
      ) : (
        <small>{part.errorText ?? outcomes[part.state] ?? statusOf(subAgent)}</small>
      )}
      {subAgent?.approvals.map(({ id, question }) => (
        <div key={id} className="question">
          <strong>{String(question)}</strong>
          <Choice id={id} onDecide={onDecideQuestion} />
        </div>
      ))}
    </div>
  );
}

function statusOf(subAgent: SubAgentStatus | undefined): string {
  if (subAgent?.waitsForApproval) return 'Waits for approval';
  return `${subAgent?.progress?.step ?? 'Running'}…`;
}

function Choice({ id, onDecide }: { id: string; onDecide: Decide | undefined }) {
  return (
    <>
      <button type="button" className="primary" disabled={!onDecide} onClick={() => onDecide?.(id, true)}>
        Approve
      </button>
      <button type="button" disabled={!onDecide} onClick={() => onDecide?.(id, false)}>
        Deny
      </button>
    </>
  );
}
