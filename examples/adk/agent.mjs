// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

import { bearerTokenUserBuilder, FunctionTool, InMemoryRunner, LlmAgent, toA2a } from '@google/adk';
import express from 'express';
import { z } from 'zod';
import * as shop from '../shop.mjs';
import { OpenAICompatibleLlm } from './openai.mjs';

const parameters = z.object({ order: z.string() });

const agent = new LlmAgent({
  name: 'shop',
  description: shop.description,
  instruction: shop.instructions,
  model: new OpenAICompatibleLlm(shop.model),
  tools: [
    new FunctionTool({ name: 'ship', description: 'Ships an order.', parameters, execute: shop.ship }),
    new FunctionTool({
      name: 'refund',
      description: 'Refunds an order.',
      parameters,
      execute: shop.refund,
      requireConfirmation: true,
    }),
  ],
});

// ADK ignores an approval that arrives over A2A unless the run allows it, and toA2a has no option for that.
// With this setting, every caller that reaches the agent can approve.
class RemoteApprovalRunner extends InMemoryRunner {
  runAsync(run) {
    return super.runAsync({ ...run, runConfig: { ...run.runConfig, allowRemoteToolConfirmation: true } });
  }
}

const app = express();
const token = process.env.BEARER_TOKEN;
const authentication = token ? bearerTokenUserBuilder(token) : undefined;
if (authentication) {
  // ADK reports a wrong token as an internal error, after which a caller can't know whether the agent has done the work.
  // A 401 says that it hasn't.
  app.use((request, response, next) => {
    const refuse = () => response.status(401).set('WWW-Authenticate', 'Bearer').send('The bearer token is missing or wrong.\n');
    authentication(request).then(() => next(), refuse);
  });
}
app.use(express.json({ limit: '50mb' }));

const { protocol, hostname, port } = shop.publicURL;
await toA2a(agent, {
  app,
  runner: new RemoteApprovalRunner({ agent, appName: agent.name }),
  authentication,
  allowUnauthenticated: !authentication,
  // These three are only for the card.
  protocol: protocol.replace(':', ''),
  host: hostname,
  port: port || (protocol === 'https:' ? 443 : 80),
});
app.listen(shop.port, shop.host, (error) => {
  if (error) throw error;
  console.log(`cardURL: ${shop.publicURL.origin}`);
});
