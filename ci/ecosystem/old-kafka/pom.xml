<?xml version="1.0" encoding="UTF-8"?>
<!-- An old Apache Kafka with its ZooKeeper. Only the drill that moves from it installs it. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>laminarmq</groupId>
  <artifactId>ecosystem-old-kafka</artifactId>
  <version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.12</artifactId><version>2.3.1</version></dependency>
    <!-- Kafka asks for 3.4.14, whose client cannot resolve addresses on Java 17. -->
    <dependency>
      <groupId>org.apache.zookeeper</groupId><artifactId>zookeeper</artifactId><version>3.4.12</version>
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>
    </dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.26</version></dependency>
  </dependencies>
</project>
