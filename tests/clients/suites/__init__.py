"""The test suites of other projects, run unchanged against objstore. None of their code is in this repository.

host                a network namespace with only loopback, which runs a server and a suite
expected            each test that does not pass, with its reason
plugin/             a pytest plugin for the suites' own Python
test_their_suites   one test for each suite
"""
