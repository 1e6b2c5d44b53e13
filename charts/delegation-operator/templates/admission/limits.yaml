{{- if .Values.sharedRoles.create }}
# Refuses what no schema can: deep nesting, which breaks every list of the kind, and large metadata, which the manager
# has to cache. An update is checked only for what it adds.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: delegation-operator-limits
  labels:
    {{- include "delegation-operator.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [a2a.delegation.dev]
      apiVersions: ["*"]
      resources: [delegations, delegationschedules, remoteagents]
      operations: [CREATE, UPDATE]
  matchConditions:
  # The manager writes the journal before each message, and that must be neither slow nor refused.
  - name: is-not-a-trusted-update-of-the-journal
    expression: >-
      oldObject == null
      || dyn(object.metadata).?annotations[?'a2a.delegation.dev/journal']
      == dyn(oldObject.metadata).?annotations[?'a2a.delegation.dev/journal']
      || !{{ include "delegation-operator.isTrusted" . }}
  variables:
  - name: metadata
    expression: dyn(object.metadata)
  - name: old
    expression: "oldObject == null ? dyn({}) : dyn(oldObject.metadata)"
  - name: oldEntries
    expression: variables.old.?managedFields.orValue([])
  # The new and changed fields of the spec, and their counterparts in managedFields, which a client may write too.
  # CEL can't flatten, so this is a list of entries, each a list of sections such as f:spec, each a list of fields.
  - name: changed
    expression: >-
      [dyn([dyn(object.spec).map(k,
      oldObject == null || !(k in dyn(oldObject.spec)) || dyn(oldObject.spec)[k] != dyn(object.spec)[k],
      dyn(object.spec)[k])])]
      + variables.metadata.?managedFields.orValue([]).map(e, has(e.fieldsV1) && !(e in variables.oldEntries),
      dyn(e.fieldsV1.map(s, e.fieldsV1[s].map(k,
      !variables.oldEntries.exists(o, o.?fieldsV1[?s][?k] == optional.of(e.fieldsV1[s][k])),
      e.fieldsV1[s][k]))))
  # The operator's annotations that are new or have changed.
  - name: annotations
    expression: >-
      ['journal', 'hint', 'traceparent', 'scheduled-time'].map(name, 'a2a.delegation.dev/' + name).filter(k,
      variables.metadata.?annotations[?k].hasValue()
      && variables.metadata.?annotations[?k] != variables.old.?annotations[?k])
  validations:
  # CEL has no recursion, so each line descends one level. The time for one list grows with the square of its length.
  - expression: >-
      variables.changed.all(entry, entry.all(section, section.all(v0,
      type(v0) != map && type(v0) != list || size(v0) <= 10000 && (type(v0) == map ? v0.map(k, v0[k]) : v0).all(v1,
      type(v1) != map && type(v1) != list || size(v1) <= 10000 && (type(v1) == map ? v1.map(k, v1[k]) : v1).all(v2,
      type(v2) != map && type(v2) != list || size(v2) <= 10000 && (type(v2) == map ? v2.map(k, v2[k]) : v2).all(v3,
      type(v3) != map && type(v3) != list || size(v3) <= 10000 && (type(v3) == map ? v3.map(k, v3[k]) : v3).all(v4,
      type(v4) != map && type(v4) != list || size(v4) <= 10000 && (type(v4) == map ? v4.map(k, v4[k]) : v4).all(v5,
      type(v5) != map && type(v5) != list || size(v5) <= 10000 && (type(v5) == map ? v5.map(k, v5[k]) : v5).all(v6,
      type(v6) != map && type(v6) != list || size(v6) <= 10000 && (type(v6) == map ? v6.map(k, v6[k]) : v6).all(v7,
      type(v7) != map && type(v7) != list || size(v7) <= 10000 && (type(v7) == map ? v7.map(k, v7[k]) : v7).all(v8,
      type(v8) != map && type(v8) != list || size(v8) <= 10000 && (type(v8) == map ? v8.map(k, v8[k]) : v8).all(v9,
      type(v9) != map && type(v9) != list || size(v9) <= 10000 && (type(v9) == map ? v9.map(k, v9[k]) : v9).all(v10,
      type(v10) != map && type(v10) != list || size(v10) <= 10000 && (type(v10) == map ? v10.map(k, v10[k]) : v10).all(v11,
      type(v11) != map && type(v11) != list || size(v11) <= 10000 && (type(v11) == map ? v11.map(k, v11[k]) : v11).all(v12,
      type(v12) != map && type(v12) != list || size(v12) <= 10000 && (type(v12) == map ? v12.map(k, v12[k]) : v12).all(v13,
      type(v13) != map && type(v13) != list || size(v13) <= 10000 && (type(v13) == map ? v13.map(k, v13[k]) : v13).all(v14,
      type(v14) != map && type(v14) != list || size(v14) <= 10000 && (type(v14) == map ? v14.map(k, v14[k]) : v14).all(v15,
      type(v15) != map && type(v15) != list || size(v15) <= 10000 && (type(v15) == map ? v15.map(k, v15[k]) : v15).all(v16,
      type(v16) != map && type(v16) != list || size(v16) <= 10000 && (type(v16) == map ? v16.map(k, v16[k]) : v16).all(v17,
      type(v17) != map && type(v17) != list || size(v17) <= 10000 && (type(v17) == map ? v17.map(k, v17[k]) : v17).all(v18,
      type(v18) != map && type(v18) != list || size(v18) <= 10000 && (type(v18) == map ? v18.map(k, v18[k]) : v18).all(v19,
      type(v19) != map && type(v19) != list || size(v19) <= 10000 && (type(v19) == map ? v19.map(k, v19[k]) : v19).all(v20,
      type(v20) != map && type(v20) != list || size(v20) <= 10000 && (type(v20) == map ? v20.map(k, v20[k]) : v20).all(v21,
      type(v21) != map && type(v21) != list || size(v21) <= 10000 && (type(v21) == map ? v21.map(k, v21[k]) : v21).all(v22,
      type(v22) != map && type(v22) != list || size(v22) <= 10000 && (type(v22) == map ? v22.map(k, v22[k]) : v22).all(v23,
      type(v23) != map && type(v23) != list || size(v23) <= 10000 && (type(v23) == map ? v23.map(k, v23[k]) : v23).all(v24,
      type(v24) != map && type(v24) != list || size(v24) <= 10000 && (type(v24) == map ? v24.map(k, v24[k]) : v24).all(v25,
      type(v25) != map && type(v25) != list || size(v25) <= 10000 && (type(v25) == map ? v25.map(k, v25[k]) : v25).all(v26,
      type(v26) != map && type(v26) != list || size(v26) <= 10000 && (type(v26) == map ? v26.map(k, v26[k]) : v26).all(v27,
      type(v27) != map && type(v27) != list || size(v27) <= 10000 && (type(v27) == map ? v27.map(k, v27[k]) : v27).all(v28,
      type(v28) != map && type(v28) != list || size(v28) <= 10000 && (type(v28) == map ? v28.map(k, v28[k]) : v28).all(v29,
      type(v29) != map && type(v29) != list || size(v29) <= 10000 && (type(v29) == map ? v29.map(k, v29[k]) : v29).all(v30,
      type(v30) != map && type(v30) != list || size(v30) <= 10000 && (type(v30) == map ? v30.map(k, v30[k]) : v30).all(v31,
      type(v31) != map && type(v31) != list || size(v31) <= 10000 && (type(v31) == map ? v31.map(k, v31[k]) : v31).all(v32,
      (type(v32) != map && type(v32) != list) || size(v32) == 0
      )))))))))))))))))))))))))))))))))))
    message: >-
      a field of spec or metadata.managedFields is nested more than 32 levels deep, or has a list or an object with more
      than 10,000 entries: flatten or split the value, or send it as text
  # The operator's own finalizer has to fit in addition.
  - expression: >-
      !has(variables.metadata.finalizers)
      || size(variables.metadata.finalizers) <= size(variables.old.?finalizers.orValue([]))
      || size(variables.metadata.finalizers) <=
      (variables.metadata.finalizers.exists(f, f.startsWith('a2a.delegation.dev/')) ? 9 : 8)
    message: "metadata.finalizers has more than 8 entries: remove some"
  - expression: >-
      !has(variables.metadata.ownerReferences) || size(variables.metadata.ownerReferences) <= 8
      || size(variables.metadata.ownerReferences) <= size(variables.old.?ownerReferences.orValue([]))
    message: "metadata.ownerReferences has more than 8 entries: remove some"
  - expression: >-
      variables.metadata.?ownerReferences.orValue([]).all(o,
      size(bytes(string(o.apiVersion) + string(o.kind) + string(o.name) + string(o.uid))) <= 512
      || variables.old.?ownerReferences.orValue([]).exists(p,
      p.apiVersion == o.apiVersion && p.kind == o.kind && p.name == o.name && p.uid == o.uid))
    message: "an entry of metadata.ownerReferences is longer than 512 bytes: name an existing owner"
  # The schema of a label selector is Kubernetes' own, and has no limits.
  - expression: >-
      [dyn(object.spec).?allowedNamespaces.?selector.orValue({})].all(s,
      (oldObject != null && s == dyn(oldObject.spec).?allowedNamespaces.?selector.orValue({}))
      || (size(s.?matchLabels.orValue({})) <= 16 && size(s.?matchExpressions.orValue([])) <= 16
      && s.?matchLabels.orValue({}).all(k, size(k) <= 317 && size(s.matchLabels[k]) <= 63)
      && s.?matchExpressions.orValue([]).all(e, size(e.key) <= 317 && size(e.operator) <= 63
      && size(e.?values.orValue([])) <= 100 && e.?values.orValue([]).all(v, size(v) <= 63))))
    message: >-
      spec.allowedNamespaces.selector may have 16 labels and 16 expressions with 100 values each,
      and a value has at most 63 characters: give the namespaces a common label
  # A backup tool has to be able to restore any journal.
  - expression: >-
      variables.annotations.all(k,
      size(bytes(string(variables.metadata.annotations[k]))) <= (k == 'a2a.delegation.dev/journal' ? 16384 : 512))
      || {{ include "delegation-operator.isTrusted" . }}
    message: >-
      an annotation of the operator is too long: a2a.delegation.dev/journal may have 16 KiB,
      and hint, traceparent and scheduled-time 512 bytes each
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: delegation-operator-limits
  labels:
    {{- include "delegation-operator.labels" . | nindent 4 }}
spec:
  policyName: delegation-operator-limits
  validationActions: [Deny]
{{- end }}
