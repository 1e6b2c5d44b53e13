resources:
- service_account.yaml
- role.yaml
- own_namespace_roles.yaml
- review_role.yaml
- shared_roles.yaml
