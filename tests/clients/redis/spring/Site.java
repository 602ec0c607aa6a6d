// A site with Spring Session. Spring Boot configures it from spring.data.redis.url alone.

package site;

import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpSession;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.bind.annotation.SessionAttribute;

@RestController
@SpringBootApplication
public class Site {
  public static void main(String[] arguments) {
    SpringApplication.run(Site.class, arguments);
  }

  @GetMapping("/login/{user}")
  String login(@PathVariable String user, HttpServletRequest request) {
    // Spring Security makes this call at each login, against session fixation.
    if (request.getSession(false) != null) {
      request.changeSessionId();
    }
    request.getSession().setAttribute("user", user);
    return user;
  }

  @GetMapping("/whoami")
  String whoami(@SessionAttribute(required = false) String user) {
    return user == null ? "nobody" : user;
  }

  @GetMapping("/logout")
  String logout(HttpSession session) {
    session.invalidate();
    return "nobody";
  }

  @GetMapping("/count")
  String count(@SessionAttribute(required = false) Integer count, HttpSession session) {
    int next = count == null ? 1 : count + 1;
    session.setAttribute("count", next);
    return String.valueOf(next);
  }
}
