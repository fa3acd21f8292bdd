package network

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// Named is a network that somebody made and gave a name. The machine's own bridge
// is one, too, without a name: see [State.Own].
type Named struct {
	ID       string // 64 hex digits; empty: the machine's own bridge
	Name     string
	Aliases  []string // what units call it, such as shop.network
	Link     string   // name of its bridge
	Subnet   Prefix
	Gateway  Address // the bridge's own address
	Range    string  // where addresses are chosen from, see ParseRange; empty: all of Subnet
	Subnet6  string  // empty: it has IPv4 only
	Gateway6 string
	Internal bool // there is no way out of it
	MTU      int  // bytes; zero: that of the machine's own bridge
	Labels   []string
	Options  []string
	Created  time.Time
	Blocks   []Prefix // of an overlay network: its addresses on all machines, of which Subnet is a slice
	Pending  bool     // of an overlay network: it is to get its rules, and has no routes yet
	Ingress  bool     // of an overlay network: this machine's proxy calls members
}

// ErrNoNetwork says that there is no network of that name.
var ErrNoNetwork = errors.New("no such network")

// Definitions is the directory that keeps networks by their names. A process that
// changes something must hold the lock of [Dir].
type Definitions string

// SystemDefinitions is where root's networks are, unless NSRUN_DIR says otherwise.
const SystemDefinitions Definitions = "/var/lib/nsrun/networks"

// List returns all networks in the order of their names.
func (d Definitions) List() ([]Named, error) {
	return readAllNamed(string(d), func(n Named) string { return n.Name })
}

// readAllNamed reads the networks in dir. A file that can't be decoded, or isn't called fileName,
// was never finished. One that can't be read is an error: its network must not count as removed.
func readAllNamed(dir string, fileName func(Named) string) (all []Named, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list networks: %w", err)
	}
	for _, e := range entries {
		if e.IsDir() || strings.HasPrefix(e.Name(), ".") {
			continue
		}
		data, err := kvfile.ReadFile(filepath.Join(dir, e.Name()))
		if errors.Is(err, fs.ErrNotExist) {
			continue // gone meanwhile
		} else if err != nil {
			return nil, fmt.Errorf("read network %s: %w", e.Name(), err)
		}
		if n, err := decodeNamed(data); err == nil && fileName(n) == e.Name() {
			all = append(all, n)
		}
	}
	return all, nil
}

// Get returns the network that has exactly this name.
func (d Definitions) Get(name string) (Named, bool) {
	if name == "" || strings.ContainsAny(name, "/\x00") || name[0] == '.' {
		return Named{}, false
	}
	n, err := readNamed(filepath.Join(string(d), name))
	return n, err == nil && n.Name == name
}

// Find returns a network by its name, by what units call it, or by the beginning of
// its id.
func (d Definitions) Find(name string) (Named, error) {
	if n, ok := d.Get(name); ok {
		return n, nil
	}
	all, err := d.List()
	if err != nil {
		return Named{}, err
	}
	for _, n := range all {
		if slices.Contains(n.Aliases, name) {
			return n, nil
		}
	}
	var found []Named
	for _, n := range all {
		if len(name) >= 4 && strings.HasPrefix(n.ID, name) {
			found = append(found, n)
		}
	}
	switch len(found) {
	case 0:
		return Named{}, missing(name)
	case 1:
		return found[0], nil
	}
	return Named{}, fmt.Errorf("network %s: %d networks have ids with that prefix; write more of the id", name, len(found))
}

// missing is the error for a network that is not there, with the way to make it.
func missing(name string) error {
	if file, ok := strings.CutSuffix(name, ".network"); ok {
		return fmt.Errorf("network %s: %w; %s-network.service makes it", name, ErrNoNetwork, file)
	}
	return fmt.Errorf("network %s: %w; make it: nsrun network create %[1]s, or for a Quadlet file write Network=%[1]s.network", name, ErrNoNetwork)
}

// Put writes a network, and takes its aliases from those that had them.
func (d Definitions) Put(n Named) error {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return fmt.Errorf("write network %s: %w", n.Name, err)
	}
	all, err := d.List()
	if err != nil {
		return err
	}
	for _, other := range all {
		left := slices.DeleteFunc(slices.Clone(other.Aliases), func(a string) bool { return slices.Contains(n.Aliases, a) })
		if other.Name != n.Name && len(left) < len(other.Aliases) {
			other.Aliases = left
			if err := other.write(string(d), other.Name); err != nil {
				return err
			}
		}
	}
	return n.write(string(d), n.Name)
}

// Drop removes a network.
func (d Definitions) Drop(name string) error {
	err := atomicfile.Remove(filepath.Join(string(d), name))
	if errors.Is(err, fs.ErrNotExist) {
		return missing(name)
	}
	return err
}

func (n Named) write(dir, name string) error {
	if err := atomicfile.Update(filepath.Join(dir, name), n.encode()); err != nil {
		return fmt.Errorf("write network %s: %w", n.Name, err)
	}
	return nil
}

func readNamed(file string) (Named, error) {
	data, err := kvfile.ReadFile(file)
	if err != nil {
		return Named{}, err
	}
	return decodeNamed(data)
}

func (n Named) encode() []byte { return kvfile.Encode(n.fields) }

func decodeNamed(data []byte) (n Named, err error) {
	err = kvfile.Decode(data, n.fields)
	return n, err
}

func (n *Named) fields(c *kvfile.Codec) {
	kvfile.Text(c, "id", &n.ID)
	kvfile.Text(c, "name", &n.Name)
	kvfile.List(c, "aliases", &n.Aliases)
	kvfile.Text(c, "link", &n.Link)
	kvfile.Parsed(c, "subnet", &n.Subnet, ParsePrefix)
	kvfile.Parsed(c, "gateway", &n.Gateway, ParseAddress)
	kvfile.Text(c, "range", &n.Range)
	kvfile.Text(c, "subnetsix", &n.Subnet6)
	kvfile.Text(c, "gatewaysix", &n.Gateway6)
	kvfile.Flag(c, "internal", &n.Internal)
	kvfile.Flag(c, "pending", &n.Pending)
	kvfile.Flag(c, "ingress", &n.Ingress)
	kvfile.Int(c, "mtu", &n.MTU)
	kvfile.List(c, "labels", &n.Labels)
	kvfile.List(c, "options", &n.Options)
	kvfile.Time(c, "created", &n.Created)
	kvfile.Each(c, "block", &n.Blocks, func(p Prefix) []string { return []string{p.String()} }, func(l kvfile.Line) (Prefix, error) { return ParsePrefix(l.Text()) })
}

// ParseRoute reads ADDRESS/BITS, which may be as small as one address.
func ParseRoute(s string) (Prefix, error) {
	address, bits, _ := strings.Cut(s, "/")
	a, err := ParseAddress(address)
	n, err2 := strconv.Atoi(bits)
	if err != nil || err2 != nil || n < 1 || n > 32 {
		return Prefix{}, fmt.Errorf("%q is not a part of a network; write for example 10.87.0.128/25", s)
	}
	p := Prefix{a, n}
	p.Base &= p.mask()
	return p, nil
}

// ParseRange reads a range of addresses, as ADDRESS/BITS or as FIRST-LAST.
func ParseRange(s string) (first, last Address, err error) {
	from, to, isRow := strings.Cut(s, "-")
	if !isRow {
		p, err := ParseRoute(s)
		return p.Base, p.last(), err
	}
	if first, err = ParseAddress(from); err == nil {
		last, err = ParseAddress(to)
	}
	if err == nil && first > last {
		err = fmt.Errorf("%s: the first address comes after the last", s)
	}
	return first, last, err
}

// Choose returns an address on n for a container: the one it wants, if that isn't
// zero, otherwise one that is free. who says which container has an address, "" none.
func (n Named) Choose(name string, wanted Address, who func(Address) string) (Address, error) {
	if n.ID == "" {
		return n.Subnet.Choose(name, wanted, who)
	}
	reserved := func(a Address) bool { return a == n.Subnet.Base || a == n.Subnet.last() || a == n.Gateway }
	if wanted != 0 {
		switch {
		case !n.Subnet.Contains(wanted):
			return 0, fmt.Errorf("address %s is not in network %s, which has %s; choose one of those", wanted, n.Name, n.Subnet)
		case reserved(wanted):
			return 0, fmt.Errorf("address %s is the gateway's, or stands for the whole of network %s; choose another", wanted, n.Name)
		case who(wanted) != "":
			return 0, fmt.Errorf("address %s is used by container %s; choose another", wanted, who(wanted))
		}
		return wanted, nil
	}
	first, last := n.Subnet.Base, n.Subnet.last()
	if n.Range != "" {
		var err error
		if first, last, err = ParseRange(n.Range); err != nil {
			return 0, fmt.Errorf("network %s: %w", n.Name, err)
		}
	}
	count := last - first + 1
	start := Address(hash(name)) % count
	for i := range count {
		if a := first + (start+i)%count; !reserved(a) && who(a) == "" {
			return a, nil
		}
	}
	if n.IsOverlay() {
		const notForContainers = 3 // the first address, the gateway and the last
		return 0, fmt.Errorf("network %s: %w in this machine's subnet %s, which has space for %d containers; run some members on other machines", n.Name, ErrFull, n.Subnet, count-notForContainers)
	}
	return 0, fmt.Errorf("network %s: %w; make one with a larger --subnet or --ip-range", n.Name, ErrFull)
}

// pools are where networks without a --subnet get one from, 256 addresses each.
func pools() []Prefix {
	return []Prefix{{10<<24 | 87<<16, 16}, {10<<24 | 187<<16, 16}, {172<<24 | 30<<16, 16}, {192<<24 | 168<<16, 16}}
}

// FreeSubnet returns a subnet for a new network that touches none of taken: the
// machine's routes and other networks.
func FreeSubnet(taken []Prefix) (Prefix, error) {
	const bits = 24
	for _, pool := range pools() {
		for p := (Prefix{pool.Base, bits}); pool.Contains(p.Base); p.Base += 1 << (32 - bits) {
			if !slices.ContainsFunc(taken, func(t Prefix) bool { return t.Bits > 0 && t.Overlaps(p) }) {
				return p, nil
			}
		}
	}
	return Prefix{}, fmt.Errorf("%w: this machine has routes into each of %v; name one that is free: --subnet", ErrNoSubnet, pools())
}

// Needed says whether n is to have its bridge and rules. An overlay network has them without
// containers, too.
func (n Named) Needed(live []Record) bool { return n.IsOverlay() || len(Users(live, n.ID)) > 0 }
