package firemq

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strings"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/link"
)

var defaultPorts = map[string]string{"fire": "5673", "fires": "5674", "ws": "15672", "wss": "15671"}

// urlParts matches the text before the hosts of a URL, the hosts, and the rest.
var urlParts = regexp.MustCompile(`(?s)^([^/]*//(?:[^/?#]*@)?|)([^/?#]*)(.*)$`)

var secondURL = regexp.MustCompile(`,\s*\w+://`)

// endpoint has the address of one node, and the login.
type endpoint struct {
	addr      string
	tls       *tls.Config
	webSocket string // The HTTP URL, or empty for a plain stream.
	hello     hello
}

// parseHosts returns an endpoint for each of a URL's comma-separated hosts.
func parseHosts(rawURL string, opts *Options) (endpoints []*endpoint, err error) {
	if secondURL.MatchString(rawURL) {
		return nil, fmt.Errorf("%w: the URL contains another URL; use scheme://host1,host2", tanda.ErrInvalid)
	}
	parts := urlParts.FindStringSubmatch(rawURL)
	for host := range strings.SplitSeq(parts[2], ",") {
		e, err := parseEndpoint(parts[1]+strings.TrimSpace(host)+parts[3], opts)
		if err != nil {
			return nil, err
		}
		endpoints = append(endpoints, e)
	}
	return endpoints, nil
}

// parseEndpoint never quotes the URL in an error, because it may contain a password.
func parseEndpoint(rawURL string, opts *Options) (*endpoint, error) {
	u, err := url.Parse(rawURL)
	// An @ after the host is the rest of a password with an unescaped /, ? or #.
	if err != nil || defaultPorts[u.Scheme] == "" || u.Hostname() == "" ||
		strings.Contains(u.EscapedPath()+u.RawQuery+u.Fragment, "@") {
		return nil, fmt.Errorf("%w: expected a URL like fire://user:password@host:port/vhost, "+
			"with the scheme fire, fires, ws or wss and percent-encoded special characters", tanda.ErrInvalid)
	}
	e := &endpoint{
		addr: net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), defaultPorts[u.Scheme])),
		hello: hello{
			Version:   1,
			Vhost:     strings.TrimPrefix(u.Path, "/"),
			Heartbeat: uint32(max(1, link.Default(opts.Heartbeat, 30*time.Second)/time.Second)),
			Client:    Table{"name": cmp.Or(opts.Name, "tanda-go"), "lang": "go"},
			Caps:      []string{"confirms", "credit", "mandatory", "exchange-bindings"},
		},
	}
	if opts.Name != "" {
		e.hello.Client["connection_name"] = opts.Name
	}
	if u.Scheme == "fires" || u.Scheme == "wss" {
		e.tls = cmp.Or(opts.TLS, &tls.Config{})
	} else if opts.TLS != nil {
		return nil, fmt.Errorf("%w: the scheme %s does not use Options.TLS; use %[2]ss", tanda.ErrInvalid, u.Scheme)
	}
	if strings.HasPrefix(u.Scheme, "ws") {
		e.hello.Vhost = u.Query().Get("vhost")
		// The scheme is http even for wss, because the socket already has TLS.
		target := url.URL{Scheme: "http", Host: e.addr, Path: cmp.Or(u.Path, "/fire")}
		if target.Path == "/" {
			target.Path = "/fire"
		}
		e.webSocket = target.String()
	} else if u.Query().Has("vhost") {
		return nil, fmt.Errorf("%w: the scheme %s does not use ?vhost=; put the virtual host in the path",
			tanda.ErrInvalid, u.Scheme)
	}
	auth := &e.hello.Auth
	auth.Mechanism, auth.User, auth.Password = "plain", "guest", "guest"
	if u.User != nil {
		auth.User = u.User.Username()
		if password, ok := u.User.Password(); ok {
			auth.Password = password
		}
	}
	if opts.CertificateLogin {
		auth.Mechanism, auth.User, auth.Password = "external", "", ""
	}
	if opts.Token != nil && auth.Password != "guest" {
		return nil, fmt.Errorf("%w: the credentials are ambiguous; set Token without a password or CertificateLogin",
			tanda.ErrInvalid)
	}
	return e, nil
}
