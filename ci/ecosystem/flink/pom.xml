<?xml version="1.0" encoding="UTF-8"?>
<!-- Apache Flink, with the Kafka client that its connector chooses. Only the drills that run Flink install it. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>laminarmq</groupId>
  <artifactId>ecosystem-flink</artifactId>
  <version>1</version>
  <properties>
    <!-- The end of the connector's version names the release of Flink that it supports. -->
    <flink>2.3.0</flink>
    <connector>5.1.0-2.3</connector>
  </properties>
  <dependencies>
    <dependency><groupId>org.apache.flink</groupId><artifactId>flink-clients</artifactId><version>${flink}</version></dependency>
    <dependency><groupId>org.apache.flink</groupId><artifactId>flink-streaming-java</artifactId><version>${flink}</version></dependency>
    <dependency><groupId>org.apache.flink</groupId><artifactId>flink-connector-base</artifactId><version>${flink}</version></dependency>
    <dependency><groupId>org.apache.flink</groupId><artifactId>flink-connector-kafka</artifactId><version>${connector}</version></dependency>
    <dependency><groupId>org.apache.logging.log4j</groupId><artifactId>log4j-slf4j-impl</artifactId><version>2.26.1</version></dependency>
  </dependencies>
</project>
