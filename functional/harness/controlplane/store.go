package controlplane

import (
	"context"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// Keys is where the cluster's records are stored in etcd.
const Keys = "/clusterd/"

// EditRegistry stops clusterd on m1, the only etcd member, changes etcd's data
// behind everybody's back, and starts clusterd again, on all machines.
func EditRegistry(c *cluster.Cluster, edit func(ctx context.Context, kv clientv3.KV)) {
	c.Helper()
	c.Must("m1", "systemctl", "stop", "clusterd")
	OpenRegistry(c, edit)
	c.Everywhere("systemctl", "restart", "clusterd")
}

// OpenRegistry opens the cluster store on m1's disk for edit. clusterd must be stopped there.
func OpenRegistry(c *cluster.Cluster, edit func(ctx context.Context, kv clientv3.KV)) {
	c.Helper()
	config := embed.NewConfig()
	config.Name = strings.TrimSpace(c.Must("m1", "cat", "/etc/machine-id"))
	config.Dir = filepath.Join(c.Lab.Dir("m1"), "lib/clusterd/etcd")
	config.ListenPeerUrls = []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}} // it has no peers
	config.ListenClientUrls = nil
	config.AdvertiseClientUrls = nil
	config.LogLevel = "fatal"
	config.Logger = "zap"
	member, err := embed.StartEtcd(config)
	if err != nil {
		c.Fatalf("open the registry: %v", err)
	}
	defer member.Close()
	select {
	case <-member.Server.ReadyNotify():
	case <-time.After(cluster.Soon):
		c.Fatal("the cluster store's etcd doesn't begin")
	}
	client := v3client.New(member.Server)
	defer client.Close()
	ctx, cancel := context.WithTimeout(c.Context(), cluster.Soon)
	defer cancel()
	edit(ctx, client)
}
