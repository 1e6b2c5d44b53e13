// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

import { Agent, tool } from '@strands-agents/sdk';
import { A2AExpressServer } from '@strands-agents/sdk/a2a/express';
import { OpenAIModel } from '@strands-agents/sdk/models/openai';
import { HumanInTheLoop } from '@strands-agents/sdk/vended-interventions/hitl';
import express from 'express';
import { z } from 'zod';
import * as shop from '../shop.mjs';

const inputSchema = z.object({ order: z.string() });

const model = new OpenAIModel({
  api: 'chat',
  modelId: shop.model.name,
  apiKey: shop.model.apiKey,
  clientConfig: { baseURL: shop.model.baseURL },
});

const server = new A2AExpressServer({
  name: 'shop',
  description: shop.description,
  httpUrl: shop.publicURL.origin,
  // Strands makes one agent for each context.
  agentFactory: () =>
    new Agent({
      model,
      systemPrompt: shop.instructions,
      printer: false,
      retryStrategy: null, // the OpenAI client retries already, and Strands would go on for minutes
      tools: [
        tool({ name: 'ship', description: 'Ships an order.', inputSchema, callback: shop.ship }),
        tool({ name: 'refund', description: 'Refunds an order.', inputSchema, callback: shop.refund }),
      ],
      interventions: [new HumanInTheLoop({ allowedTools: ['ship'] })], // every other tool needs an approval
    }),
});

// server.serve() would replace httpUrl in the card with the address that it listens on.
const app = express();
app.use(server.createMiddleware());
app.listen(shop.port, shop.host, (error) => {
  if (error) throw error;
  console.log(`cardURL: ${shop.publicURL.origin}`);
});
