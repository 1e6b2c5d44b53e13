namePrefix: prod-
namespace: books
components:
- ../../../../../config/name-references
resources:
- ../../../../../config/samples
- shared.yaml
