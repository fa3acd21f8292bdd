package container

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
)

const (
	routedImage = "[Container]\nImage=busybox\n"
	routedPlain = "[Service]\nExecStart=/bin/web\n"
	routeLine   = "[X-Cluster]\nRoute=shop.example\n"
)

func TestBackend(t *testing.T) {
	for _, tt := range []struct {
		name, text string
		ports      []uint16 // of the image or the socket
		want       string
	}{
		{"an overlay comes before a published port", routedImage + "Network=bridge.network\nNetwork=wide.network\nPublishPort=8080:80\n" + routeLine, nil, "{80 wide.network 0}"},
		{"a bridge needs a published port", routedImage + "Network=bridge.network\nPublishPort=8080:80\n" + routeLine, []uint16{1, 2}, "{80  8080}"},
		{"a bridge alone", routedImage + "Network=bridge.network\n" + routeLine, []uint16{80}, "{80  0}"},
		{"the image's only port", routedImage + "Network=wide.network\n" + routeLine, []uint16{80}, "{80 wide.network 0}"},
		{"an image with two", routedImage + "Network=wide.network\n" + routeLine, []uint16{443, 80}, "its image names several, such as 80 and 443"},
		{"ssh is not suggested", routedImage + "Network=wide.network\n" + routeLine, []uint16{22, 3000}, "RoutePort=3000"},
		{"nor is a broker's protocol", routedImage + "Network=wide.network\n" + routeLine,
			[]uint16{4369, 5672, 15672}, "such as 4369 and 15672"},
		{"no port is guessed", routedImage + "Network=wide.network\n" + routeLine, []uint16{22, 5432}, "RoutePort=PORT"},
		{"an image with none", routedImage + "Network=wide.network\n" + routeLine, nil, "its image names none"},
		{"UDP doesn't count", routedImage + "PublishPort=8080:80\nPublishPort=53:53/udp\n" + routeLine, nil, "{80  8080}"},
		{"one port of a range", routedImage + "PublishPort=9000-9009:80-89\n" + routeLine + "RoutePort=83\n", nil, "{83  9003}"},
		{"loopback and all addresses", routedImage + "PublishPort=127.0.0.1:81:80\nPublishPort=82:80\n" + routeLine, nil, "{80  82}"},
		{"a port that the runtime chooses", routedImage + "PublishPort=80\n" + routeLine, nil, "{80  0}"},
		{"the machine's network", routedImage + "Network=host\n" + routeLine, []uint16{80}, "{80  80}"},
		{"a pod", "[Pod]\nPublishPort=8080:80\n" + routeLine, nil, "{80  8080}"},
		{"a plain service", routedPlain + routeLine + "RoutePort=81\n", nil, "{81  81}"},
		{"a plain service on an overlay", routedPlain + routeLine + "RoutePort=81\nNetwork=wide.network\n", nil, "{81 wide.network 0}"},
		{"a plain service with a socket", "[Unit]\nRequires=web.socket\n" + routedPlain + routeLine, []uint16{81}, "{81  81}"},
		{"docker run", "[Service]\nExecStart=/usr/bin/docker run -p 8080:80 busybox\n" + routeLine, nil, "{80  8080}"},
	} {
		name := unit.Name("web.service")
		if strings.HasPrefix(tt.text, "[Pod]") {
			name = "web-pod.service"
		}
		l, err := Load(name, []byte(tt.text))
		if err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		o, _ := l.File.Options(name)
		b, err := l.File.Backend(name, &o, unit.BackendFacts{
			IsOverlay: func(n unit.Network) bool { return n == "wide.network" }, Ports: func() []uint16 { return tt.ports }})
		if got := fmt.Sprint(b, err); !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestCheckRouting(t *testing.T) {
	const first, overlay = "[X-Cluster]\nUpdateOrder=start-first\n", "Network=shop.network\n"
	for _, tt := range []struct {
		file       unit.Name
		text, want string // want is the beginning of the only problem
	}{
		{"web.container", routedImage + overlay + routeLine + "UpdateOrder=start-first\n", ""},
		{"web.container", routedImage + "PublishPort=${PORT}:80\n" + routeLine + "RoutePort=80\n", ""},
		{"web@.container", routedImage + "PublishPort=80%i:80\n" + routeLine + "RoutePort=80\n", ""},
		{"web@.container", routedImage + "PublishPort=80%i:80\n" + routeLine, ""},
		{"web@.service", routedPlain + "[X-Cluster]\nRoute=%i.example %i\nRoutePort=80%i\nRouteCertificate=%i-tls\n", ""},
		{"web@.service", routedPlain + "[X-Cluster]\nAddress=192.0.2.%i/24 2001:db8::%i/64 %i/24\n", ""},
		{"web@1.service", routedPlain + "[X-Cluster]\nAddress=192.0.2.5/24\n", ""},
		{"web.service", routedPlain + "[X-Fleet]\nRoute=shop.example\nRoutePort=80\n", ""},
		{"web.service", routedPlain + first, ""},
		{"web.container", routedImage + "PublishPort=80\n" + routeLine + "UpdateOrder=start-first\n", ""},

		{"web.timer", "[Timer]\nOnCalendar=daily\n" + routeLine, "4: Route= is for services, containers and pods, and this is a .timer unit"},
		{"web.volume", "[Volume]\n" + routeLine, "3: Route= is for services, containers and pods, and this is a .volume file"},
		{"web.service", routedPlain + "Type=oneshot\n" + routeLine, "5: Route= is for a unit that keeps running"},
		{"web.service", routedPlain + "[X-Fleet]\nRoutePort=80\n", "4: RoutePort= has no effect without Route="},
		{"web.container", routedImage + routeLine + "Route=\nRouteCertificate=tls\n", "6: RouteCertificate= has no effect without Route="},
		{"web.container", routedImage + overlay + routeLine + "Route=*.shop.example\n", ""},
		{"web.container", routedImage + overlay + routeLine + "RouteCertificate=/etc/tls.pem\n", "6: RouteCertificate=/etc/tls.pem is not the name of a secret"},
		{"web@.container", routedImage + overlay + "[X-Cluster]\nRoute=%i_a.example\n", "5: Route=i_a.example: \"i_a\" is not a label"},
		{"web.service", routedPlain + routeLine, "4: Route= needs a port, and the unit names none"},
		{"web.container", routedImage + routeLine, ""},
		{"web.container", routedImage + "Network=none\n" + routeLine, "5: the ingress can't reach a container with Network=none"},
		{"web.container", routedImage + "Network=db.container\n" + routeLine, "5: Route= is not for a container that shares the network"},
		{"web.container", routedImage + "Pod=shop.pod\n" + routeLine, "5: Route= is not for a container in a pod, because the network belongs to the pod; move Route= and RoutePort= to [X-Cluster] of shop.pod"},
		{"web.pod", "[Pod]\n" + overlay + routeLine, "4: Route= needs a port"},
		{"web.container", routedImage + "PublishPort=8080:80\n" + routeLine + "RoutePort=81\n", ""},
		{"web.container", routedImage + "PublishPort=8080:80\n" + routeLine + "RoutePort=8080\n", "6: RoutePort=8080 is a port of the machine, and not the container's; write RoutePort=80"},
		{"web.container", routedImage + "PublishPort=[::1]:8080:80\n" + routeLine, ""},
		{"web.container", routedImage + "PublishPort=8080:80\nPublishPort=8443:443\n" + routeLine, "6: Route= needs one port, and the unit names several"},

		{"web.socket", "[Socket]\nListenStream=53\n[X-Cluster]\nAddress=192.0.2.5/24\n", "4: Address= is for services"},
		{"web.container", routedImage + "[X-Cluster]\nGlobal=yes\nAddress=192.0.2.5/24\n", "5: Address= is on one machine at a time, but Global= in line 4"},
		{"web@.service", routedPlain + "[X-Cluster]\nAddress=192.0.2.%i/24\nAddress=192.0.2.5/24\n", "5: Address=192.0.2.5/24 would be the same for all instances"},
		{"web.service", routedPlain + "[X-Cluster]\nAddress=192.0.2.5/24\nAddress=192.0.2.5/25\n", "5: Address=192.0.2.5/25 contradicts Address=192.0.2.5/24 in line 4"},
		{"web.service", routedPlain + "[X-Cluster]\nAddress=192.0.2.255/24\n", "4: Address=192.0.2.255/24: it is the network's broadcast address"},

		{"web.container", routedImage + "PublishPort=8080:80\n" + first, "5: UpdateOrder=start-first runs two instances at once, but only one can have the machine's port 8080/tcp"},
		{"web.service", routedPlain + first + "Route=shop.example\nRoutePort=80\n", "4: UpdateOrder=start-first runs two instances at once, but only one can listen"},
		{"web.service", routedPlain + first + "Address=192.0.2.5/24\n", "4: UpdateOrder=start-first runs two instances at once, but only one can have its Address="},
		{"web.service", routedPlain + first + "Fencing=lease\n", "4: UpdateOrder=start-first runs two instances at once, but Fencing=lease"},
		{"web.service", routedPlain + first + "Global=yes\n", "4: UpdateOrder=start-first runs two instances at once, but a global unit"},
		{"web.service", routedPlain + "Type=oneshot\n" + first, "5: UpdateOrder=start-first runs two instances at once, but a job"},
		{"web.timer", "[Timer]\nOnCalendar=daily\n" + first, "4: UpdateOrder=start-first runs two instances at once, but this is a .timer unit"},
		{"web.pod", "[Pod]\n" + first, "3: UpdateOrder=start-first runs two instances at once, but the containers of a pod"},
		{"web.container", routedImage + "Pod=shop.pod\n" + first, "5: UpdateOrder=start-first runs two instances at once, but the containers of a pod"},
	} {
		f, err := unit.Parse(string(tt.file), []byte(tt.text))
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, p := range Check(tt.file, f, unit.CheckOptions{}) {
			got = append(got, fmt.Sprintf("%d: %s; %s", p.Line, p.What, p.Fix))
		}
		if len(got) != min(len(tt.want), 1) || len(got) == 1 && !strings.HasPrefix(got[0], tt.want) {
			t.Errorf("%s:\n%sgot  %q\nwant %s", tt.file, tt.text, got, tt.want)
		}
	}
}
