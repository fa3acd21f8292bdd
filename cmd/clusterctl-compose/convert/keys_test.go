package convert

import (
	"reflect"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/types"
)

// samples has a value for each key of a service, in YAML's flow style. Keys that it needs follow after a |.
var samples = map[string]string{
	"annotations": "{a: b}", "attach": "false", "blkio_config": "{weight: 300}", "build": ". | pull_policy: build",
	"cap_add": "[NET_ADMIN]", "cap_drop": "[ALL]", "cgroup": "host", "cgroup_parent": "a", "command": "a", "configs": "[c]", "container_name": "a",
	"cpu_count": "2", "cpu_percent": "50", "cpu_period": "50000 | cpu_quota: 20000", "cpu_quota": "20000", "cpu_rt_period": "1000", "cpu_rt_runtime": "1000",
	"cpu_shares": "512", "cpus": "0.5", "cpuset": "'0'", "credential_spec": "{file: a}", "depends_on": "[db]", "deploy": "{replicas: 2}",
	"develop": "{watch: [{path: ., action: rebuild}]}", "device_cgroup_rules": "['c 1:3 r']", "devices": "[/dev/fuse]",
	"dns": "192.0.2.1", "dns_opt": "[use-vc]", "dns_search": "a.example", "dockerfile": "a", "domainname": "example",
	"entrypoint": "a", "env_file": "pairs", "environment": "{A: b}", "expose": "[80]", "extends": "db", "external_links": "[a]", "extra_hosts": "['a:192.0.2.1']",
	"gpus": "all", "group_add": "[audio]", "healthcheck": "{test: a}", "hostname": "a", "image": "other | build: .", "init": "true", "ipc": "host", "isolation": "process",
	"label_file": "pairs", "labels": "{a: b}", "links": "[db]", "log_driver": "a", "log_opt": "{a: b}", "logging": "{driver: local}",
	"mac_address": "'02:00:00:00:00:01'", "mem_limit": "1g", "mem_reservation": "1g", "mem_swappiness": "10", "memswap_limit": "2g", "models": "[m]",
	"name": "a", "net": "host", "network_mode": "host", "networks": "[n]", "oom_kill_disable": "true", "oom_score_adj": "100",
	"pid": "host", "pids_limit": "10", "platform": "linux/arm64", "ports": "['80:80']", "post_start": "[{command: a}]", "pre_start": "[{command: a}]", "pre_stop": "[{command: a}]",
	"privileged": "true", "profiles": "[a]", "provider": "{type: a}", "pull_policy": "always", "pull_refresh_after": "1h",
	"read_only": "true", "restart": "always", "runtime": "runsc", "scale": "2", "secrets": "[s]", "security_opt": "[no-new-privileges]", "shm_size": "1g",
	"stdin_open": "true", "stop_grace_period": "1m", "stop_signal": "SIGINT", "storage_opt": "{size: 1G}", "sysctls": "{net.ipv4.ip_forward: 1}",
	"tmpfs": "/a", "tty": "true", "ulimits": "{nofile: 100}", "umask": "'0027'", "use_api_socket": "true", "user": "a", "userns_mode": "host", "uts": "host",
	"volume_driver": "a", "volumes": "['/srv/a:/a']", "volumes_from": "[db]", "working_dir": "/a",
}

func yamlKeys(of reflect.Type) (keys []string) {
	for field := range of.Fields() {
		if key, _, _ := strings.Cut(field.Tag.Get("yaml"), ","); field.Anonymous {
			keys = append(keys, yamlKeys(field.Type)...)
		} else if key != "" && key != "-" && key[0] != '#' {
			keys = append(keys, key)
		}
	}
	return keys
}

// checkKey fails unless a setting changes the units, or a message names its key.
func checkKey(t *testing.T, key, setting, others string) {
	t.Helper()
	with := func(settings ...string) (units, said string) {
		if key != "image" {
			settings = append(settings, "image: busybox")
		}
		p := converted(t, "services:\n  web:\n    "+strings.Join(settings, "\n    ")+`
  db: {image: busybox, volumes: [/data]}
networks: {n: {}}
models: {m: {model: a}}
secrets: {s: {file: pairs}}
configs: {c: {content: a}}`, "pairs", "A=b\n", "Dockerfile", "FROM busybox\n")
		for _, u := range p.Units {
			if !strings.HasSuffix(u.File, ".build") || key == "build" { // it has the temporary directory's name
				units += string(u.Text)
			}
		}
		return units, messages(p)
	}
	before, _ := with(others)
	// Without units, the file has not been read: that must be this key's fault.
	if after, said := with(others, setting); (after == before || after == "") && !strings.Contains(said, "services.web."+key) {
		t.Errorf("%s is neither converted nor named; the messages are %q", setting, said)
	}
}

func TestEveryKeyIsConvertedOrNamed(t *testing.T) {
	for _, key := range yamlKeys(reflect.TypeFor[types.ServiceConfig]()) {
		if value, others, _ := strings.Cut(samples[key], " | "); value == "" {
			t.Errorf("compose-go has the key %s; add a sample of it", key)
		} else {
			checkKey(t, key, key+": "+value, others)
		}
	}
}

func TestEveryKeyOfDeployIsConvertedOrNamed(t *testing.T) {
	for _, setting := range []string{
		"mode: global", "labels: {a: b}", "endpoint_mode: dnsrr", "rollback_config: {order: stop-first}",
		"update_config: {order: start-first}", "update_config: {delay: 5s}", "update_config: {monitor: 5s}", "update_config: {failure_action: pause}", "update_config: {max_failure_ratio: 0.5}",
		"resources: {limits: {cpus: '1'}}", "resources: {limits: {memory: 1g}}", "resources: {limits: {pids: 5}}",
		"resources: {reservations: {cpus: '1'}}", "resources: {reservations: {memory: 1g}}", "resources: {reservations: {devices: [{capabilities: [gpu]}]}}",
		"resources: {reservations: {generic_resources: [{discrete_resource_spec: {kind: a, value: 1}}]}}",
		"restart_policy: {condition: any}", "placement: {constraints: [node.role == manager]}", "placement: {preferences: [{spread: node.labels.a}]}",
	} {
		checkKey(t, "deploy", "deploy: {"+setting+"}", "")
	}
}
