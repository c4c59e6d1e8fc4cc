# Job secrets as on the chart's page.
settings: {secrets-dir: /etc/weir/secrets}
volumes: [{name: jobs-default, secret: {secretName: jobs-default}}]
volumeMounts: [{name: jobs-default, mountPath: /etc/weir/secrets/default, readOnly: true}]
jobManager:
  env:
    - {name: AWS_ACCESS_KEY_ID, valueFrom: {secretKeyRef: {name: s3, key: AWS_ACCESS_KEY_ID}}}
    - {name: AWS_SECRET_ACCESS_KEY, valueFrom: {secretKeyRef: {name: s3, key: AWS_SECRET_ACCESS_KEY}}}
env: [{name: AWS_EC2_METADATA_DISABLED, value: "true"}]
