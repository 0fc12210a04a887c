# Runs the follower, and any other command on demand. See docs/containers.md.
#   docker compose up -d follow
#   docker compose run --rm vlog-dr guide
# This folder holds vlog-dr.yaml and the files that it names, such as keys. `.env` sets these variables:
#   VLOG_DR_NETWORK  the Docker network of the cluster
#   VLOG_DR_USER     the uid:gid that owns this folder
x-vlog-dr: &vlog-dr
  image: vlog-dr # built from deploy/Containerfile
  user: ${VLOG_DR_USER:-65534:65534}
  networks: ["default${VLOG_DR_NETWORK:+-of-cluster}"]
  working_dir: /etc/vlog-dr
  read_only: true
  tmpfs: [/tmp]
  env_file:
    - { path: repository.env, required: false } # AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY

services:
  follow:
    <<: *vlog-dr
    command: [backup, --follow, --metrics-port=9464, --metrics-host=0.0.0.0, --json]
    # A mount of a single file would keep showing the old file after an editor has replaced it.
    volumes: [".:/etc/vlog-dr:ro", "state:/var/lib/vlog-dr"]
    restart: unless-stopped
    # The follower finishes its current snapshot before it exits.
    stop_grace_period: 90s
    ports: ["127.0.0.1:9464:9464"]
  vlog-dr:
    <<: *vlog-dr
    # `init` and `keys create` write into the folder, and a restore updates the configuration.
    volumes: [".:/etc/vlog-dr", "state:/var/lib/vlog-dr"]
    profiles: [by-hand]

networks:
  default:
  # Used if VLOG_DR_NETWORK is set.
  default-of-cluster: { name: "${VLOG_DR_NETWORK:-}", external: true }

volumes:
  state:
