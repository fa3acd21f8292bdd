package login

import (
	"fmt"
	"testing"
	"testing/fstest"
)

func TestPorts(t *testing.T) {
	const (
		config = "etc/ssh/sshd_config"
		socket = "etc/systemd/system/ssh.socket.d/port.conf"
	)
	for _, tt := range []struct{ file, text, want string }{
		{"etc/hostname", "m1", "[22]"},
		{config, "#Port 2200\nGatewayPorts 2201\nListenAddress 0.0.0.0\nListenAddress 2001:db8::2202\n", "[22]"},
		{config, "Port 2222\n  port\t222 # second\r\nPort=\"2223\"\nPort 99999\n", "[22 222 2222 2223]"},
		{config, "ListenAddress 192.0.2.1:2222\nListenAddress [::]:2223\nListenAddress m1:2224", "[22 2222 2223 2224]"},
		{"etc/ssh/sshd_config.d/50-cloud.conf", "Port 2222", "[22 2222]"},
		{socket, "[Socket]\nListenStream=\nListenStream=0.0.0.0:2222\nListenStream=2223\n", "[22 2222 2223]"},
		{"etc/default/ssh", "SSHD_OPTS=\"-4 -p 2222\"\n", "[22 2222]"},
		{"etc/default/ssh", "SSHD_OPTS=\"-p 2222 -p2223\"\n", "[22 2222 2223]"},
		{"etc/systemd/system/ssh.service.d/port.conf", "ExecStart=/usr/sbin/sshd -D -p 2222\n", "[22 2222]"},
		{"etc/systemd/system/dropbear.socket", "ListenStream=2222\n", "[22 2222]"},
		{"etc/default/dropbear", "DROPBEAR_EXTRA_ARGS=\"-p 192.0.2.1:2222\"\n", "[22 2222]"},
		{"etc/ssh/sshd_config_admin", "Port 2222\n", "[22 2222]"},
		{"etc/ssh/sshd_config.bak", "Port 2222\n", "[22]"},
		{config, "Include local.conf /etc/ssh/sshd_config\n", "[22 2200]"},
		{"etc/default/dropbear", "#DROPBEAR_PORT=2200\nDROPBEAR_PORT=2222\n", "[22 2222]"},
	} {
		root := fstest.MapFS{tt.file: {Data: []byte(tt.text)}, "etc/ssh/local.conf": {Data: []byte("Port 2200")}}
		if got := fmt.Sprint(Ports(root)); got != tt.want {
			t.Errorf("%s with %q: got %s, want %s", tt.file, tt.text, got, tt.want)
		}
	}
}

func TestPort22IsKeptFreeWithoutFacts(t *testing.T) {
	if got := fmt.Sprint(Read(t.TempDir())); got != "{[22] false false}" {
		t.Errorf("got %s", got)
	}
}
