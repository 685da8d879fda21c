package fila

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/testenv"
)

func refuseUpgrades(t *testing.T, status int, code string) (string, <-chan *http.Request) {
	requests := make(chan *http.Request, 10)
	return testenv.Listen(t, func(c net.Conn) {
		if r, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
			requests <- r
			fmt.Fprintf(c, "HTTP/1.1 %d X\r\n\r\n{\"error\":{\"code\":%q}}", status, code)
		}
	}), requests
}

func TestUpgradeHasThePrefixAndTheLoginAndSkipsAFailingHost(t *testing.T) {
	for login, want := range map[string]string{"a:b%2Fc@": "Basic YTpiL2M=", ":k%40@": "Bearer k@"} {
		failing, _ := refuseUpgrades(t, http.StatusBadGateway, "")
		addr, requests := refuseUpgrades(t, http.StatusUnauthorized, "unauthorized")
		_, err := DialURL(t.Context(), "http://"+login+failing+","+addr+"/mq/", "a/b", nil)
		if !errors.Is(err, Unauthorized) {
			t.Fatal(err)
		}
		r := <-requests
		got := r.Header.Get("Authorization")
		if r.RequestURI != "/mq/api/tanda/upgrade?vhost=a%2Fb" || got != want {
			t.Errorf("requested %s with %s, want %s", r.RequestURI, got, want)
		}
	}
}

func TestRefusedUpgradeAsksForTheAddress(t *testing.T) {
	for _, code := range []string{"upgrades_disabled", "protocol_disabled", "tls_required"} {
		addr, _ := refuseUpgrades(t, http.StatusForbidden, code)
		_, err := DialURL(t.Context(), "http://"+addr, "", nil)
		if tanda.Retryable(err) || !strings.Contains(fmt.Sprint(err), "FilaAddrs") {
			t.Error(code, err)
		}
	}
}

func TestAProxysRefusalNamesTheOptionThatAvoidsUpgrades(t *testing.T) {
	for _, status := range []int{http.StatusBadRequest, http.StatusForbidden, http.StatusUpgradeRequired} {
		addr, _ := refuseUpgrades(t, status, "")
		_, err := DialURL(t.Context(), "http://"+addr, "", nil)
		if text := fmt.Sprint(err); !strings.Contains(text, "WebSocket") || !strings.Contains(text, "FilaAddrs") ||
			errors.Is(err, Forbidden) || tanda.Retryable(err) != (status == http.StatusBadRequest) {
			t.Error(status, err)
		}
	}
}

func TestMalformedURLIsRefusedWithoutItsPassword(t *testing.T) {
	for _, url := range []string{
		"a:hunter2@127.0.0.1", "http://a:hunter2/@127.0.0.1", "http://a:hunter2%@127.0.0.1",
		"http://a:hunter2@127.0.0.1:1,", "http://a:hunter2", "http://127.0.0.1:1?key=hunter2",
	} {
		_, err := DialURL(t.Context(), url, "", nil)
		if !errors.Is(err, tanda.ErrInvalid) || strings.Contains(err.Error(), "hunter2") {
			t.Error(url, err)
		}
	}
}
