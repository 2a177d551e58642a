/** The model and the atlas of both quick starts. */
import { modelResponder } from '@openai/agents/testing';
import { calls, outputsIn, says, scripted } from '../../integrations/openai-agents/scripted.ts';
import { report } from '../report.ts';

const respond = modelResponder(async ({ request }) => {
  const outputs = outputsIn(request);
  await report(`model ${outputs.length}`);
  return (
    [calls(['transfer_to_Geographer']), calls(['atlas', { river: 'Nile' }])][outputs.length] ?? says(`${outputs[1]}`)
  );
});

export const model = scripted(respond, respond, respond);

export async function lengthOf(river: string): Promise<string> {
  await report(`atlas ${river}`);
  return `The ${river} is long`;
}
