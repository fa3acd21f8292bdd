package clients

import (
	"encoding/binary"
	"fmt"
	"testing"
)

func TestContainerNetworksIn(t *testing.T) {
	route4 := func(link string, to, mask [4]byte) string {
		return fmt.Sprintf("%s\t%08X\t00000000\t0001\t0\t0\t0\t%08X\t0\t0\t0\n",
			link, binary.NativeEndian.Uint32(to[:]), binary.NativeEndian.Uint32(mask[:]))
	}
	routes4 := "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n" +
		route4("eth0", [4]byte{10, 77, 0, 0}, [4]byte{255, 255, 255, 0}) +
		route4("nsrun0", [4]byte{10, 86, 0, 0}, [4]byte{255, 255, 0, 0}) +
		route4("nsrun-ask", [4]byte{}, [4]byte{})
	const zero = "00000000000000000000000000000000"
	const rest = " 40 " + zero + " 00 " + zero + " 00000100 00000001 00000000 00000001   nsrun0\n"
	const routes6 = "fd000000000000010000000000000000" + rest + "fe800000000000000000000000000000" + rest
	if got := fmt.Sprint(containerNetworksIn(routes4, routes6)); got != "[10.86.0.0/16 fd00:0:0:1::/64]" {
		t.Errorf("got %s", got)
	}
}
