# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

import itertools

import pytest
from frameworks import FRAMEWORKS
from host import Host

from delegation_agent.storage.database import Database


@pytest.fixture(params=FRAMEWORKS)
def framework(request):
    return request.param


@pytest.fixture
async def serve(tmp_path):
    """Starts an agent in a directory of its own."""
    hosts = []

    async def start(create_app, data=None, **options):
        hosts.append(Host(create_app, data or tmp_path / str(len(hosts)), **options))
        return await hosts[-1].start()

    yield start
    for host in reversed(hosts):
        await host.stop()


@pytest.fixture
def crash_after_commit(monkeypatch):
    """Has an agent crash after its Nth further commit, to our database or to its framework's."""
    write, save = Database._write, Database.save

    def arrange(host, number):
        commits = itertools.count(1)

        def count(database):
            if next(commits) == number:
                host.crash(database)

        def write_and_count(database, *args):
            result = write(database, *args)
            count(database)
            return result

        async def save_and_count(database, *args):
            result = await save(database, *args)
            count(database)
            return result

        monkeypatch.setattr(Database, "_write", write_and_count)
        monkeypatch.setattr(Database, "save", save_and_count)

    return arrange
