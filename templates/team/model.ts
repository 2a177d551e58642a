import { createOpenAICompatible } from '@ai-sdk/openai-compatible';
import { scriptedModel } from './scripted-model.ts';
import type { Model } from './team.ts';

/** Returns the model that .env names. It must take a temperature, which most reasoning models refuse. */
export function chooseModel(): Model {
  const { MODEL_KEY: apiKey = '', MODEL_URL, MODEL_NAME } = process.env;
  if (!apiKey && !MODEL_URL) {
    console.log('The model is scripted. For a real one, put your API key into .env.');
    return scriptedModel();
  }
  const baseURL = MODEL_URL || 'https://api.openai.com/v1';
  // OpenAI reports the tokens of a stream only if it is asked to.
  const provider = createOpenAICompatible({ name: 'provider', baseURL, apiKey, includeUsage: true });
  return provider(MODEL_NAME || 'gpt-4.1-mini');
}
