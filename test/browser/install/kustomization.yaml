resources:
- ../../harness/install
- ../../../config/policy
- file-reader.yaml
