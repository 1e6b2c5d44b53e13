// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Runs the agent with its state in memory. durable.mjs keeps it across a restart.

import { LibSQLStore } from '@mastra/libsql';
import { InMemoryTaskStore } from '@mastra/server/a2a/store';
import { serve } from './server.mjs';

await serve({
  storage: new LibSQLStore({ id: 'shop', url: ':memory:' }),
  taskStore: new InMemoryTaskStore(),
});
