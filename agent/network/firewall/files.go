package firewall

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

const xmlHeader = `<?xml version="1.0" encoding="utf-8"?>` + "\n"

// firewalldZone holds our links, as docker's and libvirt's zones hold theirs. firewalld's table
// can have an owner, so that nobody else can add a rule to it. The target lets containers' packets be
// forwarded. The last rule keeps them from the machine's own ports, but for those of the cluster.
const firewalldZone = xmlHeader + `<zone target="ACCEPT">
  <short>clusterd</short>
  <description>The networks of containers. clusterd's own tables keep them apart.</description>
  <interface name="nsr+"/>
  <interface name="nso-+"/>
  <interface name="clusterd-wg"/>
  <service name="clusterd"/>
  <service name="clusterd-ingress"/>
  <service name="dns"/>
  <port protocol="udp" port="7426"/>
  <protocol value="icmp"/>
  <protocol value="ipv6-icmp"/>
  <rule priority="32767"><reject/></rule>
</zone>
`

// Files returns the files from which ufw and firewalld learn the services, by their paths
// below the root directory. Neither looks below /usr/local.
func Files() map[string]string {
	files := map[string]string{"usr/lib/firewalld/zones/clusterd.xml": firewalldZone}
	var applications []string
	for _, s := range Services() {
		applications = append(applications, s.ufwApplication())
		files["usr/lib/firewalld/services/"+s.Name+".xml"] = s.firewalldService()
	}
	files["etc/ufw/applications.d/clusterd"] = strings.Join(applications, "\n")
	return files
}

// Install writes [Files] below root. That opens no port.
func Install(root string) error {
	for name, text := range Files() {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := atomicfile.Write(path, []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

func (s Service) ufwApplication() string {
	var ports []string
	for _, g := range s.byProtocol() {
		ports = append(ports, strings.Join(g.numbers, ",")+"/"+g.protocol)
	}
	return fmt.Sprintf("[%s]\ntitle=%[1]s\ndescription=%s\nports=%s\n", s.Name, s.Title, strings.Join(ports, "|"))
}

func (s Service) firewalldService() string {
	text := xmlHeader + fmt.Sprintf("<service>\n  <short>%s</short>\n  <description>%s</description>\n", s.Name, s.Title)
	for _, p := range s.Ports {
		text += fmt.Sprintf("  <port protocol=%q port=\"%d\"/>\n", p.Protocol, p.Number)
	}
	return text + "</service>\n"
}
