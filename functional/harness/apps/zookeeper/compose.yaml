x-servers: &servers server.1=zoo1:2888:3888;2181 server.2=zoo2:2888:3888;2181 server.3=zoo3:2888:3888;2181

x-member: &member
  image: zookeeper:3.8
  restart: always
  healthcheck:
    test: [CMD, bash, -c, "exec 3<>/dev/tcp/127.0.0.1/2181; echo srvr >&3; grep Mode <&3"]
    interval: 5s
    start_period: 2m
  x-cluster: {Quorum: zoo}

services:
  zoo1:
    <<: *member
    environment: {ZOO_MY_ID: 1, ZOO_SERVERS: *servers}
    volumes: ["zoo1:/data", "log1:/datalog"]
  zoo2:
    <<: *member
    environment: {ZOO_MY_ID: 2, ZOO_SERVERS: *servers}
    volumes: ["zoo2:/data", "log2:/datalog"]
  zoo3:
    <<: *member
    environment: {ZOO_MY_ID: 3, ZOO_SERVERS: *servers}
    volumes: ["zoo3:/data", "log3:/datalog"]

volumes:
  zoo1:
  zoo2:
  zoo3:
  log1:
  log2:
  log3:
