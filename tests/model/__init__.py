"""Runs generated programs on objstore and on a plain model of it, and compares every response.

    python -m tests.model --seeds 1..200                     in the simulator
    python -m tests.model --seeds 17 --log                   one seed, with its steps; --trace adds all messages
    python -m tests.model --seeds 1..50 --only trash pair    only some features
    python -m tests.model --seeds 3 --processes              on the clusters that `objstore up` creates
    python -m tests.model --replay FILE                      a program that shrinking has printed

    generator.py ──▶ Program ──▶ runner.py ──▶ spec/        the facts that a response must have
                        ▲           │
                        │           └───────▶ client.py ──▶ simulated.py or processes.py, which implement driver.py
                    shrink.py                 the facts of the real response, which facts.py compares

One client sends one request at a time, except that a second step can run while a write is held up. The checks of
concurrent histories, and of requests whose outcome is in doubt, are those of tests/sim and tests/soak.

To add a feature, add its operation to spec/store.py and to client.py under the same name, and a kind of step to
generator.py. Where the manual does not determine a result, the operation raises Unspecified, and the step is not sent.
"""
