resources:
- ../../harness/install
- ../../../config/policy
- roles.yaml
