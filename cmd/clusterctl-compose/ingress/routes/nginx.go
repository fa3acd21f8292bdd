package routes

import "github.com/clusterd/clusterd/registry/ingress/declare"

// nginxProxy reads the variables of nginx-proxy.
func (p Project) nginxProxy(variables, labels map[string]string) []Wish {
	if variables["VIRTUAL_HOST_MULTIPORTS"] != "" {
		return []Wish{{Key: "VIRTUAL_HOST_MULTIPORTS", Obstacle: "only VIRTUAL_HOST is understood"}}
	}
	w := Wish{Key: "VIRTUAL_HOST"}
	for _, key := range []string{"VIRTUAL_DEST", "HTTP_PORT", "HTTPS_PORT", "EXTERNAL_HTTP_PORT", "EXTERNAL_HTTPS_PORT"} {
		if variables[key] != "" {
			w = w.unknown(key, "this setting")
		}
	}
	if variables["NETWORK_ACCESS"] == "internal" {
		w = p.declaredGuard(w, "NETWORK_ACCESS", declare.Label, "NETWORK_ACCESS=internal", "it is only for the private addresses that nginx-proxy lists")
	}
	if key := "com.github.nginx-proxy.nginx-proxy.ssl_verify_client"; labels[key] != "" {
		w = w.unknown(key, "this label")
	}
	w = w.at("VIRTUAL_PORT", variables["VIRTUAL_PORT"]).speaking("VIRTUAL_PROTO", variables["VIRTUAL_PROTO"])
	return w.each(list(variables["VIRTUAL_HOST"]), list(variables["VIRTUAL_PATH"]))
}
