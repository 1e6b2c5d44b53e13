// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// ADK for JavaScript comes only with Gemini. This adapter translates text and tool calls to chat completions.

import { BaseLlm } from '@google/adk';
import { fetchModel } from '../shop.mjs';

export class OpenAICompatibleLlm extends BaseLlm {
  constructor({ baseURL, apiKey, name }) {
    super({ model: name });
    this.baseURL = baseURL;
    this.apiKey = apiKey;
  }

  async *generateContentAsync({ contents, config }) {
    const response = await fetchModel(`${this.baseURL}/chat/completions`, {
      method: 'POST',
      headers: { 'Content-Type': 'application/json', Authorization: `Bearer ${this.apiKey}` },
      body: JSON.stringify({
        model: this.model,
        messages: [{ role: 'system', content: config.systemInstruction }, ...toMessages(contents)],
        tools: config.tools?.flatMap((tool) => tool.functionDeclarations).map(toTool),
      }),
    });
    if (!response.ok) throw new Error(`the model responded with ${response.status}: ${await response.text()}`);
    const { choices } = await response.json();
    yield { content: { role: 'model', parts: toParts(choices[0].message) } };
  }

  async connect() {
    throw new Error('live connections are not supported');
  }
}

function toMessages(contents) {
  const messages = [];
  // ADK removes the ids that it generated, so a result without an id belongs to the latest call of its tool.
  const callIDs = new Map();
  for (const { role, parts = [] } of contents) {
    const calls = [];
    const texts = [];
    for (const { text, thought, inlineData, functionCall: call, functionResponse: result } of parts) {
      if (text && !thought) texts.push(text);
      if (inlineData?.mimeType?.startsWith('text/')) texts.push(Buffer.from(inlineData.data, 'base64').toString());
      if (call) {
        const id = call.id ?? `call_${messages.length}_${calls.length}`;
        callIDs.set(call.name, id);
        calls.push({ id, type: 'function', function: { name: call.name, arguments: JSON.stringify(call.args) } });
      }
      if (result) {
        const id = result.id ?? callIDs.get(result.name);
        messages.push({ role: 'tool', tool_call_id: id, content: JSON.stringify(result.response) });
      }
    }
    if (texts.length > 0 || calls.length > 0) {
      messages.push({
        role: role === 'model' ? 'assistant' : 'user',
        content: texts.join('\n'),
        tool_calls: calls.length > 0 ? calls : undefined,
      });
    }
  }
  return messages;
}

function toTool({ name, description, parameters }) {
  // Gemini's schemas spell types in capitals.
  const lowerTypes = (key, value) => (key === 'type' && typeof value === 'string' ? value.toLowerCase() : value);
  const schema = JSON.parse(JSON.stringify(parameters ?? {}, lowerTypes));
  return { type: 'function', function: { name, description, parameters: schema } };
}

function toParts({ reasoning_content, reasoning, content, tool_calls }) {
  const parts = [];
  const thoughts = reasoning_content ?? reasoning;
  if (thoughts) parts.push({ text: thoughts, thought: true });
  if (content) parts.push({ text: content });
  for (const { id, function: call } of tool_calls ?? []) {
    parts.push({ functionCall: { id, name: call.name, args: JSON.parse(call.arguments || '{}') } });
  }
  return parts;
}
