package runtime

import "testing"

func TestMarkSearch(t *testing.T) {
	const cluster = "nameserver 169.254.86.53\nsearch cluster.internal\n"
	for _, test := range []struct{ resolv, cluster, want string }{
		{"options edns0\nsearch cluster.internal lan Cluster.Internal.\n", cluster, "options edns0\nsearch via-search.cluster.internal lan via-search.cluster.internal\n"},
		{"search lan\n", cluster, "search lan\n"},
		{"search cluster.internal\n", "", "search cluster.internal\n"},
	} {
		if got := markSearch(test.resolv, test.cluster); got != test.want {
			t.Errorf("%q becomes %q, want %q", test.resolv, got, test.want)
		}
	}
}

func TestWithClusterDomain(t *testing.T) {
	for _, own := range [][]string{{"lan"}, {"lan", "cluster.internal"}, {".", "lan"}} {
		if got := withClusterDomain(own, "nameserver 169.254.86.53\nsearch cluster.internal\n"); len(got) != 2 || got[0] != "cluster.internal" || got[1] != "lan" {
			t.Errorf("%q becomes %q", own, got)
		}
	}
}
