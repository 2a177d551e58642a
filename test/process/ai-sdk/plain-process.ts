import { generateText, isStepCount, tool } from 'ai';
import * as z from 'zod';
import { forecast, model } from './model.ts';

const weather = tool({
  description: 'Tells the weather in a city',
  inputSchema: z.object({ city: z.string() }),
  execute: ({ city }) => forecast(city),
});
const settings = { model, tools: { weather }, stopWhen: isStepCount(5), prompt: 'Oslo or Rome?' };

const { text } = await generateText(settings);
console.log(text);
