# For the node. The Secret jobs-late is created while Weir runs.
image: {tag: test}
settings: {secrets-dir: /etc/weir/secrets, s3-path-style: true, s3-region: us-east-1}
volumes: [{name: jobs-late, secret: {secretName: jobs-late, optional: true}}]
volumeMounts: [{name: jobs-late, mountPath: /etc/weir/secrets/late, readOnly: true}]
gitops: {enabled: true}
jobManager:
  minReadySeconds: 5
  env:
    - {name: AWS_ACCESS_KEY_ID, valueFrom: {secretKeyRef: {name: s3, key: AWS_ACCESS_KEY_ID}}}
    - {name: AWS_SECRET_ACCESS_KEY, valueFrom: {secretKeyRef: {name: s3, key: AWS_SECRET_ACCESS_KEY}}}
env: [{name: AWS_EC2_METADATA_DISABLED, value: "true"}]
