# A patch of the component in this folder. It isn't a complete Deployment, so don't apply it by itself.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: any
spec:
  strategy: {type: Recreate, rollingUpdate: null}
  template:
    spec:
      # This covers --drain-tasks and the agent's own shutdown, which follows it.
      terminationGracePeriodSeconds: 270
      securityContext:
        fsGroup: 65532
      volumes:
      - name: dedup-proxy-data
        persistentVolumeClaim: {claimName: dedup-proxy-data}
