// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

import { Mastra } from '@mastra/core';
import { Agent } from '@mastra/core/agent';
import { createTool } from '@mastra/core/tools';
import { MastraServer } from '@mastra/express';
import { Memory } from '@mastra/memory';
import express from 'express';
import { z } from 'zod';
import * as shop from '../shop.mjs';

const inputSchema = z.object({ order: z.string() });

const agent = new Agent({
  id: 'shop',
  name: 'shop',
  description: shop.description,
  instructions: shop.instructions,
  model: { id: `custom/${shop.model.name}`, url: shop.model.baseURL, apiKey: shop.model.apiKey },
  memory: new Memory(), // lets a follow-up see the earlier messages of its context
  tools: {
    ship: createTool({ id: 'ship', description: 'Ships an order.', inputSchema, execute: shop.ship }),
    refund: createTool({
      id: 'refund',
      description: 'Refunds an order.',
      inputSchema,
      execute: shop.refund,
      requireApproval: true,
    }),
  },
});

/** Serves the agent. The storage holds conversations and runs that wait for an approval, but not the A2A tasks. */
export async function serve({ storage, taskStore }) {
  const mastra = new Mastra({ agents: { shop: agent }, storage });

  const app = express();
  app.use(express.json());
  // Mastra takes the card's address from these headers of the request.
  app.use((request, _response, next) => {
    request.headers.host = shop.publicURL.host;
    request.headers['x-forwarded-proto'] = shop.publicURL.protocol.replace(':', '');
    next();
  });
  await new MastraServer({ app, mastra, taskStore }).init();
  app.listen(shop.port, shop.host, (error) => {
    if (error) throw error;
    console.log(`cardURL: ${shop.publicURL.origin}/api/.well-known/shop/agent-card.json`);
  });
}
