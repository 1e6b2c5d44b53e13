resources:
- ../../../util/harness/install
- ../../../../config/policy
- roles.yaml
