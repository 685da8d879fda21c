package link

import (
	"cmp"
	"encoding/base64"
	"errors"
	"net"
	"net/url"
	"strings"
)

// URL locates a broker's HTTP listeners.
type URL struct {
	TLS bool
	// Hosts have the form host:port, and Prefix is empty or starts with a slash.
	Hosts  []string
	Prefix string
	// A Password without a User is an API key.
	User, Password string
}

var defaultPorts = map[string]string{"http": "80", "https": "443"}

// The error omits the URL, which may contain a password.
var errURL = Invalid(errors.New("expected a URL of the form " +
	"http(s)://[user:password@]host:port[,host:port][/prefix], with a percent-encoded login"))

// ParseURL is needed because package url reads only one host.
func ParseURL(text string) (URL, error) {
	scheme, rest, _ := strings.Cut(text, "://")
	authority, path, _ := strings.Cut(rest, "/")
	port := defaultPorts[strings.ToLower(scheme)]
	if port == "" || strings.ContainsAny(rest, "?#") || strings.Contains(path, "@") {
		return URL{}, errURL
	}
	u := URL{TLS: port == "443"}
	hostsAt := strings.LastIndex(authority, "@") + 1
	for host := range strings.SplitSeq(authority[hostsAt:], ",") {
		one, err := url.Parse("http://" + authority[:hostsAt] + host + "/" + path)
		if err != nil || one.Hostname() == "" {
			return URL{}, errURL
		}
		u.Hosts = append(u.Hosts, net.JoinHostPort(one.Hostname(), cmp.Or(one.Port(), port)))
		u.Prefix = strings.TrimSuffix(one.EscapedPath(), "/")
		u.User = one.User.Username()
		u.Password, _ = one.User.Password()
	}
	return u, nil
}

// Base returns the URL of these hosts, without the login.
func (u URL) Base(hosts ...string) string {
	base := url.URL{Scheme: "http", Host: strings.Join(hosts, ",")}
	if u.TLS {
		base.Scheme = "https"
	}
	if len(hosts) == 1 { // A proxy may expect the header Host without the default port.
		base.Host = strings.TrimSuffix(base.Host, ":"+defaultPorts[base.Scheme])
	}
	return base.String() + u.Prefix
}

// BasicAuth returns the value of the header Authorization for a user.
func BasicAuth(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}
