#!/bin/bash
# Java's transactional producers run through the loss and recovery of their coordinator.
exec "$(dirname "${BASH_SOURCE[0]}")/../kafka/recovery.sh" java
