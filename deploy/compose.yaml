# Runs the follower, and any other command on demand:
#   docker compose up -d follow
#   docker compose run --rm vlog-dr guide
x-vlog-dr: &vlog-dr
  image: vlog-dr # built from deploy/Containerfile
  read_only: true
  tmpfs: [/tmp]
  env_file: { path: repository.env, required: false } # AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY
  volumes:
    - ./vlog-dr.yaml:/etc/vlog-dr/vlog-dr.yaml:ro
    - state:/var/lib/vlog-dr

services:
  follow:
    <<: *vlog-dr
    command: [backup, --follow, --data, --metrics-port=9464, --metrics-host=0.0.0.0, --json]
    restart: unless-stopped
    # The follower finishes its current snapshot before it exits.
    stop_grace_period: 90s
    ports: ["127.0.0.1:9464:9464"]
  vlog-dr:
    <<: *vlog-dr
    profiles: [by-hand]

volumes:
  state:
