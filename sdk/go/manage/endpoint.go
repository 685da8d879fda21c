package manage

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/link"
)

const maxResponse = 16 << 20

// endpoint exchanges JSON with the HTTP listeners of one broker or cluster.
type endpoint struct {
	bases   []string
	first   atomic.Int64 // The index of the base that the next request tries first.
	header  http.Header
	tokens  *link.TokenCache
	timeout time.Duration
	// Unlike an [http.Client], a transport follows no redirect.
	transport *http.Transport
}

type request struct {
	method string
	path   []string // Not yet escaped.
	query  url.Values
	body   any
}

func newEndpoint(base string, opts *Options) (*endpoint, error) {
	header := http.Header{"Content-Type": {"application/json"}}
	u, err := link.ParseURL(base)
	switch {
	case err != nil, strings.Contains(base, "@"):
		// The error omits the URL, which may contain a password.
		return nil, invalid("expected a URL of the form http(s)://host:port, without a user or a query")
	case opts.TLS != nil && !u.TLS:
		return nil, invalid("TLS has no effect on an http URL; use https")
	case opts.Timeout < 0:
		return nil, invalid("Timeout is %v, but must not be negative", opts.Timeout)
	case opts.APIKey != "" && opts.Username != "", opts.Password != "" && opts.Username == "":
		return nil, invalid("the credentials are ambiguous; set APIKey, or Username and Password")
	case opts.Token != nil && (opts.APIKey != "" || opts.Username != ""):
		return nil, invalid("the credentials are ambiguous; set Token without APIKey or Username")
	case strings.ContainsFunc(string(opts.APIKey), unicode.IsControl):
		return nil, invalid("APIKey has a control character; remove any line break")
	case opts.APIKey != "":
		header.Set("Authorization", "Bearer "+string(opts.APIKey))
	case opts.Username != "":
		header.Set("Authorization", link.BasicAuth(opts.Username, string(opts.Password)))
	}
	timeout := link.Default(opts.Timeout, 30*time.Second)
	// With a connection per request, the client needs no Close, and net/http repeats nothing.
	transport := &http.Transport{TLSClientConfig: opts.TLS, TLSHandshakeTimeout: timeout, DisableKeepAlives: true}
	transport.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
		return link.Dialer[net.Conn]{
			Addrs:   []string{addr},
			Timeout: timeout,
			Open:    func(ctx context.Context, a *link.Attempt) (net.Conn, error) { return a.Connect(ctx, 0) },
			Discard: func(c net.Conn) { c.Close() },
		}.Dial(ctx)
	}
	tokens := link.NewTokenCache(opts.Token, slog.New(slog.DiscardHandler))
	e := &endpoint{header: header, tokens: tokens, timeout: timeout, transport: transport}
	for _, host := range u.Hosts {
		e.bases = append(e.bases, u.Base(host))
	}
	return e, nil
}

// call decodes the response into result. A nil result expects a response without content.
func (e *endpoint) call(ctx context.Context, r request, result any) (err error) {
	var token *link.Token
	if e.tokens != nil {
		if token, err = e.tokens.Current(ctx); err != nil {
			return err
		}
	}
	first := int(e.first.Load())
	for i := range e.bases {
		host := (first + i) % len(e.bases)
		err = e.callHost(ctx, e.bases[host], token, r, result)
		if !errors.Is(err, tanda.ErrDisconnected) && !isUnserved(err) {
			break
		}
		e.first.Store(int64(host + 1))
		if errors.Is(err, tanda.ErrOutcomeUnknown) {
			break
		}
	}
	return err
}

func (e *endpoint) callHost(
	ctx context.Context, base string, token *link.Token, r request, result any,
) error {
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	attempt, cancel := context.WithTimeout(httptrace.WithClientTrace(ctx, trace), e.timeout)
	defer cancel()
	encoded, err := e.encode(attempt, base, r)
	if err != nil {
		return link.Invalid(err)
	}
	if token != nil {
		encoded.Header.Set("Authorization", "Bearer "+token.Text)
	}
	status, body, err := e.exchange(encoded)
	if token != nil && status == http.StatusUnauthorized {
		e.tokens.Invalidate(token)
	}
	if err != nil {
		if err = link.Disconnected(fmt.Errorf("%s: %w", base, err)); ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		if connected.Load() && r.method != http.MethodGet {
			return link.Unknown(err)
		}
		return err
	}
	if status == http.StatusNoContent && result == nil || status < 300 && json.Unmarshal(body, result) == nil {
		return nil
	}
	return decodeError(status, body)
}

func (e *endpoint) encode(
	ctx context.Context, target string, r request,
) (encoded *http.Request, err error) {
	for _, segment := range r.path {
		if err := checkSegment(segment); err != nil {
			return nil, err
		}
		target += "/" + strings.ReplaceAll(url.QueryEscape(segment), "+", "%20")
	}
	var body []byte
	if r.body != nil {
		if body, err = json.Marshal(r.body); err != nil {
			return nil, err
		}
	}
	if encoded, err = http.NewRequestWithContext(ctx, r.method, target, bytes.NewReader(body)); err == nil {
		encoded.Header, encoded.URL.RawQuery = e.header.Clone(), r.query.Encode()
	}
	return encoded, err
}

func checkSegment(segment string) error {
	// Proxies resolve these segments, so that the path would name another object.
	if segment == "" || segment == "." || segment == ".." {
		return fmt.Errorf("a name or ID is %q, which a URL cannot contain", segment)
	}
	return nil
}

func (e *endpoint) exchange(r *http.Request) (status int, body []byte, err error) {
	response, err := e.transport.RoundTrip(r)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	if body, err = io.ReadAll(io.LimitReader(response.Body, maxResponse+1)); len(body) > maxResponse {
		err = fmt.Errorf("the response exceeds %d bytes; check the URL", maxResponse)
	}
	return response.StatusCode, body, err
}
