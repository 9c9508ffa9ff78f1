#!/bin/bash
# The start command of the containers that this image replaces.
exec ovn-ic-db run
