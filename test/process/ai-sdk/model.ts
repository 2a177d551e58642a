/** The model and the weather service of both quick starts. They report each call, and `HANG_AT` names one that never ends. */
import { calls, outputsIn, says, scripted } from '../../integrations/ai-sdk/scripted.ts';
import { report } from '../report.ts';

export const model = scripted(async (turn, prompt) => {
  await report(`model ${turn}`);
  const city = ['Oslo', 'Rome'][turn];
  if (city !== undefined) return calls(['weather', { city }]);
  return says(
    outputsIn(prompt)
      .map((output) => 'value' in output && output.value)
      .join(', '),
  );
});

export async function forecast(city: string): Promise<string> {
  await report(`weather ${city}`);
  return `sun in ${city}`;
}
